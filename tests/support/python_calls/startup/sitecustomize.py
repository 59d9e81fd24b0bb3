"""Count the calls of Python functions in each process that has this directory on its PYTHONPATH.

After SIGUSR2, a process writes its counts since the last signal to $PYTHON_CALLS_DIRECTORY/PID.json. The main thread
counts only from the first signal on, so that its imports are not slowed down.
"""

import json
import os
import signal
import sys
import threading
from pathlib import Path

#: Each thread's name and counts. A thread has its own dictionary, because an increment is not atomic.
_threads = []


def _trace_this_thread(*event):
    counts = {}
    _threads.append((threading.current_thread().name, counts))

    def count(frame, _event, _argument):
        # Returning None turns off the events of the frame's lines.
        code = frame.f_code
        key = (code.co_filename, code.co_qualname)
        counts[key] = counts.get(key, 0) + 1

    sys.settrace(count)
    if event:
        count(*event)


def _write_counts(_number, _frame):
    sys.settrace(None)
    rows = [(name, *key, calls) for name, counts in _threads.copy() for key, calls in counts.copy().items()]
    for _, counts in _threads.copy():
        counts.clear()
    partial = Path(os.environ["PYTHON_CALLS_DIRECTORY"], f"{os.getpid()}.partial")
    partial.write_text(json.dumps(rows))
    partial.rename(partial.with_suffix(".json"))
    _trace_this_thread()


threading.settrace(_trace_this_thread)
signal.signal(signal.SIGUSR2, _write_counts)

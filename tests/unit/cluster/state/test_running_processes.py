"""Test when a process counts as running."""

import os
import subprocess
import sys
from pathlib import Path

from aurora_mysql.cluster.state.data_dir import process_start_time
from tests.support.cluster import wait_for

#: The main thread ends first, as it does when a process is killed while another thread waits for the disk.
OUTLIVED_MAIN_THREAD = """
import ctypes, os, threading
threading.Thread(target=lambda: (os.read(0, 1), os._exit(0))).start()
ctypes.CDLL(None).pthread_exit(None)
"""


def test_a_process_runs_until_its_last_thread_has_ended():
    with subprocess.Popen([sys.executable, "-c", OUTLIVED_MAIN_THREAD], stdin=subprocess.PIPE) as process:
        start_time = process_start_time(process.pid)
        wait_for(lambda: "zombie" in Path(f"/proc/{process.pid}/status").read_text(), 10, "the main thread's end")
        assert start_time is not None and process_start_time(process.pid) == start_time
        process.stdin.close()
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        assert process_start_time(process.pid) is None

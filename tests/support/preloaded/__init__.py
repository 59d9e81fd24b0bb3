"""Start the project's processes by forking a process that has already imported their modules.

The imports take most of the time of a command, and of the start of a cluster. While the plugin is loaded,
`subprocess.Popen` therefore forks instead of executing ``python -m MODULE``, in the tests and in the supervisors and
managers that they start. The result is an ordinary child process, with the requested arguments, environment, streams
and network namespace. Any other command, and any option that a fork can't reproduce, starts a new interpreter.
"""

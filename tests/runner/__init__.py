"""The pytest plugin behind ./runtests. Each module uses only those below it.

    plugin    the hooks of pytest
    search    draws jobs for a given time
    plan      offers a fixed list of jobs, and repeats failed ones in the gate
    suites    says which tests belong to which command
    inputs    finds the long tests whose inputs have changed
    seeds     keeps the runs that have failed in a search
    pool      starts jobs while the processors have time
    forked    runs one job
    jobs      the data types
"""

"""
The test runner behind deploy/test. tests/run.py is its command line.

parts.py turns the parts of a tier into jobs, jobs.py runs them in parallel, results.py reads what each job
reported, report.py prints the summary, and history.py records the failures.
"""

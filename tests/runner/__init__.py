"""
The test runner behind deploy/test. tests/run.py is its command line.

parts.py says what each part consists of, plan.py turns that into jobs, and jobs.py runs them in parallel. results.py
reads what each job reported, and report.py prints the summary. record.py keeps each file's results, from which
rotation.py chooses the files of the slow tier, and history.py counts the failures of each test.
"""

"""The start check of training and test runs, which both entry points call through ``check.check_start``."""

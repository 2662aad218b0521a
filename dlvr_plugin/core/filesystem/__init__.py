"""File handling: checked reads, atomic writes, locks, and the rules for replacing and deleting files."""

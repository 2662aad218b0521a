"""Result tables, figures and HTML reports."""

# The intended differences from the last release. After a release, set its version and empty the list.
# cases: a list of patterns for the names that compare.py prints
# kinds: any of new failure, exit code, weights, scores, images, files and removed
# changelog: words from the entry in docs/changelog.md, which a test looks up
release: 0.12.0
differences: []

# The intended differences from the last release. Empty this list after a release.
# cases: patterns for the names that compare.py prints
# kinds: any of exit code, weights, scores, images, files and removed
# changelog: words from the entry in docs/changelog.md, which a test looks up
- cases: ['models/OwnStep/*']
  kinds: [exit code, scores, files, weights]
  changelog: never saves weights that are not finite
- cases: ['models/PassesMore/dlvr', 'models/Unfreezes/dlvr']
  kinds: [exit code, scores, files, weights]
  changelog: The trial step of `dlvr train`
- cases: ['restore/FixedNet/*']
  kinds: [exit code, files]
  changelog: supports networks of a fixed input size again

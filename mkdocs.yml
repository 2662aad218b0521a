site_name: dlvr_plugin
site_description: Train video super-resolution and deblurring models with losses in a learned discriminative space
site_dir: build/site
strict: true
hooks: [scripts/mkdocs_hooks.py]
validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn
theme:
  name: material
  font: false  # web fonts would be loaded from a third party
  features: [content.code.copy, navigation.sections, navigation.footer]
extra_css: [stylesheets/tables.css]
markdown_extensions:
  - pymdownx.superfences
  - toc: {permalink: true}
nav:
  - Home: README.md
  - Getting started:
      - tutorial.md
      - glossary.md
      - platforms.md
      - troubleshooting.md
  - Guides:
      - train.md
      - test.md
      - mix.md
      - data.md
      - generators.md
      - evaluate.md
      - paper_experiments.md
      - own_code.md
      - extend.md
      - basicsr.md
      - other_trainers.md
  - The method:
      - how_it_works.md
      - results.md
      - results_appendix.md
      - performance.md
      - learned_loss.md
  - Extras:
      - models.md
      - restore.md
      - export.md
      - sweeps.md
      - survey.md
  - Reference:
      - training_reference.md
      - validation.md
      - loss_reference.md
      - resume.md
      - clusters.md
      - patches.md
      - files.md
      - cli.md
      - options.md
      - api.md
      - changelog.md

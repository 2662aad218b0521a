site_name: dlvr_plugin
site_description: Train video super-resolution and deblurring models with a learned perceptual loss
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
      - pretrained.md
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
      - other_trainers.md
  - The methods:
      - how_it_works.md
      - results.md
      - results_appendix.md
      - performance.md
  - Extras:
      - restore.md
      - models.md
      - bundled_model.md
      - export.md
      - sweeps.md
      - survey.md
  - Reference:
      - training_reference.md
      - resume.md
      - clusters.md
      - test_reference.md
      - mix_reference.md
      - learned_loss.md
      - start_check.md
      - basicsr.md
      - cli.md
      - options.md
      - api.md
      - restore_reference.md
      - public.md
      - files.md
      - changelog.md

# Redocly's recommended rules with each warning an error, and stricter about names and examples.
extends: [recommended-strict]
plugins: [./extensions.cjs]
rules:
  info-license: off  # the project states no licence
  no-invalid-parameter-examples: error
  no-invalid-schema-examples: error
  operation-tag-defined: error

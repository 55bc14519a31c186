services:
  api:
    extends: schema
    restart: unless-stopped
    depends_on: {schema: {condition: service_completed_successfully}}
  schema:
    extends: {file: base.yaml, service: base}
    environment: {B: 2}

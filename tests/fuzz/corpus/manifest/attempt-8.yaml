name: db
command: [sleep, "1000"]
---
name: app
command: [sleep, "1000"]
depends_on: [db]
env_file: .env

#!/bin/sh
# Gives the application of database.yaml a new PostgreSQL login, with the name in the argument.
# Earlier logins keep working. See docs/tutorials/second-day.md.
set -eu
login=$1
password=$(openssl rand -hex 16)
host=$(brood exec --no-stdin db -- printenv BROOD_ADDRESS)

# The login acts as the role shop, so it owns nothing and can be dropped at any time.
brood exec db -- psql -q -v ON_ERROR_STOP=1 <<END
create role $login login password '$password' in role shop;
alter role $login set role shop;
END

# The name and the password must change together, so they are one secret.
brood secret set shop DATABASE_URL <<END
postgresql://$login:$password@$host/shop?connect_timeout=10
END

name: app-${STAGE}
count: ${REPLICAS:-2}
command: [sleep, "1000"]
env: {VERSION: "${GIT_SHA}"}

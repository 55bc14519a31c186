x-common: &common
  command: [sleep, "1000"]
services:
  a: {<<: *common, count: 2}
  b: {<<: *common}

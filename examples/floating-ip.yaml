# An IPv4 address that is on one machine at a time. Needs iproute2 and iputils-arping. See docs/guides/recipes.md.
name: floating-ip
env: {ADDRESS: 192.0.2.10, DEVICE: eth0}
process: {ambient_capabilities: [CAP_NET_ADMIN, CAP_NET_RAW]}
# The kernel removes the address 3 s after the last renewal, even if brood is no longer running.
command:
  - /bin/sh
  - -c
  - while ip address replace "$ADDRESS/32" dev "$DEVICE" valid_lft 3 preferred_lft 3; do sleep 1; done; exit 1
ready: {type: command, command: [/bin/sh, -c, 'ip address show dev "$DEVICE" to "$ADDRESS/32" | grep -q inet']}
hooks:
  # The previous process is dead, but its address may not have expired yet. Keep this 2 s above valid_lft.
  before_start: [{command: [/bin/sleep, "5"]}]
  # Without the announcement, neighbours send to the previous machine until their ARP entries expire.
  after_start: [{command: [/bin/sh, -c, 'arping -q -U -c 2 -I "$DEVICE" "$ADDRESS"'], ignore_failure: true}]
  after_stop: [{command: [/bin/sh, -c, 'ip address flush dev "$DEVICE" to "$ADDRESS/32"']}]

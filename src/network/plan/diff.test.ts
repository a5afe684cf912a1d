import { expect, test } from 'vitest';
import { batchLines } from '../../../test/support/network/batches.ts';
import { demoDesiredState, demoNetwork, taskId } from '../../../test/support/network/plan.ts';
import type { TaskId } from '../../model/index.ts';
import { diffPlan, type NodeState, withoutLinks } from './diff.ts';
import type { Item } from './items.ts';
import { bridgePortName, HOST_NAMESPACE } from './names.ts';
import { type NodePlan, planNode } from './plan.ts';

const SANDBOX = 'r-net-demo';
const isSandbox = (name: string) => name.startsWith('r-net-');

const plan = planNode(demoDesiredState(demoNetwork()));
const diffLines = (state: NodeState, desired: NodePlan = plan) =>
  diffPlan(desired, state, isSandbox).map((stage) =>
    stage.flatMap((batch) =>
      batchLines(batch).map((line) => `${batch.namespace ?? 'machine'} ${batch.program}: ${line}`),
    ),
  );
/** Returns the state after the plan is applied, without the items that match `isMissing`. */
const without = (namespace: string, isMissing: (item: Item) => boolean): NodeState =>
  new Map(
    [...plan].map(([name, items]) => [name, name === namespace ? items.filter((item) => !isMissing(item)) : items]),
  );
const complete = without(HOST_NAMESPACE, () => false);

test('creates everything in stages, with load balancers last', () => {
  expect(diffLines(new Map([HOST_NAMESPACE, 'r-web1'].map((name) => [name, []])))).toMatchInlineSnapshot(`
    [
      [
        "machine netlink: netns add r-net-demo",
      ],
      [
        "machine netlink: link add vx0 netns r-net-demo mtu 1450 type vxlan id 4097 dstport 4789 srcport 49152 49407 local 192.0.2.1 nolearning proxy",
        "machine netlink: link add tweb1 netns r-net-demo mtu 1450 type veth peer name eth0 netns r-web1",
        "machine netlink: link add br0 netns r-net-demo mtu 1450 address 02:42:0a:00:01:02 type bridge",
        "machine netlink: link add gw netns r-net-demo mtu 1500 address 02:42:a9:fe:ff:02 type veth peer name ruche.demo",
      ],
      [
        "machine netlink: sysctl net/ipv4/ip_forward=1",
        "machine netlink: sysctl net/netfilter/nf_conntrack_tcp_timeout_close_wait=3600 if it is 60",
        "machine netlink: sysctl net/ipv4/neigh/default/gc_thresh2=32768 if it is 512",
        "machine netlink: sysctl net/ipv4/neigh/default/gc_thresh3=65536 if it is 1024",
        "machine netlink: sysctl net/ipv6/neigh/default/gc_thresh2=32768 if it is 512",
        "machine netlink: sysctl net/ipv6/neigh/default/gc_thresh3=65536 if it is 1024",
        "machine netlink: sysctl net/ipv4/conf/ruche.demo/route_localnet=1",
        "machine netlink: sysctl net/ipv4/conf/ruche.demo/forwarding=1",
        "r-net-demo netlink: sysctl net/ipv4/ip_forward=1",
        "r-net-demo netlink: sysctl net/bridge/bridge-nf-call-iptables=0",
        "r-net-demo netlink: sysctl net/bridge/bridge-nf-call-ip6tables=0",
        "r-net-demo netlink: sysctl net/ipv4/conf/all/send_redirects=0",
        "r-net-demo netlink: sysctl net/ipv4/conf/default/send_redirects=0",
        "r-net-demo netlink: sysctl net/ipv4/conf/br0/send_redirects=0",
        "r-net-demo netlink: sysctl net/ipv4/conf/br0/forwarding=1",
        "r-net-demo netlink: sysctl net/ipv4/conf/gw/forwarding=1",
        "r-net-demo netlink: sysctl net/ipv4/conf/all/arp_ignore=0",
        "r-net-demo netlink: sysctl net/ipv4/conf/br0/arp_ignore=0",
        "r-net-demo netlink: sysctl net/netfilter/nf_conntrack_tcp_timeout_close_wait=3600 if it is 60",
        "r-net-demo netlink: sysctl net/netfilter/nf_conntrack_tcp_be_liberal=1 if it is 0",
        "r-net-demo netlink: sysctl net/netfilter/nf_conntrack_tcp_timeout_time_wait=65 if it is 120",
      ],
      [
        "machine netlink: link set dev ruche.demo mtu 1500 address 02:42:a9:fe:ff:01 up",
        "machine netlink: address replace 169.254.255.1/32 dev ruche.demo",
        "machine netlink: neigh replace 169.254.255.2 lladdr 02:42:a9:fe:ff:02 dev ruche.demo nud permanent",
        "machine netlink: address replace 169.254.255.53/32 dev ruche.demo",
        "machine netlink: route replace 10.0.1.0/24 via 169.254.255.2 onlink dev ruche.demo",
        "machine nft: add table inet ruche_networks",
        "machine nft: delete table inet ruche_networks",
        "machine nft: table inet ruche_networks {",
        "machine nft:   map address_ports { type ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service; }",
        "machine nft:   set dns_clients { type ipv4_addr; flags dynamic, timeout; timeout 10s; size 32766; }",
        "machine nft:   set docker_bridges { type ifname; elements = { "docker0", "docker_gwbridge" }; }",
        "machine nft:   set encrypted { type ipv4_addr; flags interval; }",
        "machine nft:   set encrypted6 { type ipv6_addr; flags interval; }",
        "machine nft:   map host_ports { type inet_proto . inet_service : ipv4_addr . inet_service; }",
        "machine nft:   set ipv4_only { type inet_proto . inet_service; }",
        "machine nft:   set isolated_links { type ifname; }",
        "machine nft:   set isolated_links6 { type ifname; }",
        "machine nft:   set members4 { type ipv4_addr; size 256; elements = { 192.0.2.1, 192.0.2.2 }; }",
        "machine nft:   set members6 { type ipv6_addr; size 256; }",
        "machine nft:   set metadata4 { type ipv4_addr; elements = { 100.100.100.200, 168.63.129.16, 169.254.169.254, 169.254.170.2, 169.254.42.42, 192.0.0.192 }; }",
        "machine nft:   set metadata6 { type ipv6_addr; elements = { fd00:42::42, fd00:ec2::254, fd20:ce::254 }; }",
        "machine nft:   set metadata_clients4 { type ipv4_addr; }",
        "machine nft:   set metadata_clients6 { type ipv6_addr; }",
        "machine nft:   set published { type inet_proto . inet_service; }",
        "machine nft:   set relayed { type inet_proto . inet_service; }",
        "machine nft:   set same_link { type ifname . ifname; }",
        "machine nft:   set sealed4 { type ipv4_addr; }",
        "machine nft:   set sealed6 { type ipv6_addr; }",
        "machine nft:   set subnets { type ipv4_addr; flags interval; elements = { 10.0.1.0/24, 169.254.0.0/17 }; }",
        "machine nft:   set subnets6 { type ipv6_addr; flags interval; }",
        "machine nft:   chain container_egress {",
        "machine nft:     type nat hook postrouting priority srcnat - 1;",
        "machine nft:     meta l4proto udp iifname "ruche.*" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port",
        "machine nft:     meta l4proto udp iifname "docker0" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port",
        "machine nft:     meta l4proto udp iifname "docker_gwbridge" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port",
        "machine nft:     meta l4proto udp iifname "br-*" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port",
        "machine nft:   }",
        "machine nft:   chain data_path_forward {",
        "machine nft:     ip daddr @members4 jump forward_to_nodes",
        "machine nft:     iifname "ruche.*" ct state new drop",
        "machine nft:   }",
        "machine nft:   chain data_path_input {",
        "machine nft:     type nat hook input priority 100;",
        "machine nft:     udp dport 4789 jump from_nodes",
        "machine nft:     udp dport 4789 drop",
        "machine nft:   }",
        "machine nft:   chain dns_queries {",
        "machine nft:     udp dport 53 udp dport set 10053 notrack",
        "machine nft:     tcp dport 53 tcp dport set 10053 notrack",
        "machine nft:   }",
        "machine nft:   chain dns_responses {",
        "machine nft:     udp sport 10053 udp sport set 53 notrack",
        "machine nft:     tcp sport 10053 tcp sport set 53 notrack",
        "machine nft:   }",
        "machine nft:   chain drop_routed {",
        "machine nft:     meta iifkind "bridge" iifname . oifname @same_link return",
        "machine nft:     drop",
        "machine nft:   }",
        "machine nft:   chain drop_spoofed {",
        "machine nft:     iifname "docker0" fib saddr . iif oif missing drop",
        "machine nft:     iifname "docker_gwbridge" fib saddr . iif oif missing drop",
        "machine nft:     iifname "br-*" fib saddr . iif oif missing drop",
        "machine nft:   }",
        "machine nft:   chain drop_unencrypted {",
        "machine nft:   }",
        "machine nft:   chain forward_filter {",
        "machine nft:     type filter hook forward priority filter - 1;",
        "machine nft:     jump drop_unencrypted",
        "machine nft:     udp dport 4789 jump data_path_forward",
        "machine nft:     meta l4proto 112 ip daddr @members4 jump forward_to_nodes",
        "machine nft:     ct state established accept",
        "machine nft:     meta nfproto ipv4 iifname @isolated_links oifname @isolated_links jump drop_routed",
        "machine nft:     meta nfproto ipv6 iifname @isolated_links6 oifname @isolated_links6 jump drop_routed",
        "machine nft:     ct status dnat accept",
        "machine nft:     iifname "ruche.*" ip saddr @sealed4 reject",
        "machine nft:     iifname "ruche.*" ip6 saddr @sealed6 reject",
        "machine nft:     iifname "ruche.*" tcp dport 80 ip daddr @metadata4 ip saddr != @metadata_clients4 reject with tcp reset",
        "machine nft:     iifname "ruche.*" tcp dport 80 ip6 daddr @metadata6 ip6 saddr != @metadata_clients6 reject with tcp reset",
        "machine nft:     oifname "ruche.*" ct state new,invalid,untracked drop",
        "machine nft:     iifname "ruche.*" ct state invalid drop",
        "machine nft:     iifname "ruche.*" oifname @docker_bridges ct state new,untracked drop",
        "machine nft:   }",
        "machine nft:   chain forward_to_nodes {",
        "machine nft:     iifname "ruche.*" drop",
        "machine nft:     jump drop_spoofed",
        "machine nft:     iifname "docker0" ip saddr != @members4 fib daddr . iif oif missing drop",
        "machine nft:     iifname "docker_gwbridge" ip saddr != @members4 fib daddr . iif oif missing drop",
        "machine nft:     iifname "br-*" ip saddr != @members4 fib daddr . iif oif missing drop",
        "machine nft:   }",
        "machine nft:   chain from_default_bridge {",
        "machine nft:     meta nfproto ipv6 drop",
        "machine nft:     fib saddr . iif oif missing drop",
        "machine nft:     ip daddr 169.254.255.53 update @dns_clients { ip saddr limit rate over 5000/second burst 250 packets } drop",
        "machine nft:   }",
        "machine nft:   chain from_networks {",
        "machine nft:     iifname "ruche._*" jump from_default_bridge",
        "machine nft:     ip daddr 169.254.255.53 goto dns_queries",
        "machine nft:     ip daddr 127.0.0.0/8 drop",
        "machine nft:   }",
        "machine nft:   chain from_nodes {",
        "machine nft:     iifname "docker0" ip daddr 192.0.2.1 fib saddr . iif oif missing drop",
        "machine nft:     iifname "docker_gwbridge" ip daddr 192.0.2.1 fib saddr . iif oif missing drop",
        "machine nft:     iifname "br-*" ip daddr 192.0.2.1 fib saddr . iif oif missing drop",
        "machine nft:     ip daddr 192.0.2.1 ip saddr @members4 notrack accept",
        "machine nft:     fib daddr type { local, broadcast, multicast, anycast } drop",
        "machine nft:   }",
        "machine nft:   chain pin_connections {",
        "machine nft:     type nat hook prerouting priority -150;",
        "machine nft:     meta nfproto ipv4 fib saddr oifname "ruche.*" iifname != "ruche.*" iifname != "lo" fib daddr type local ct mark set ct mark | 0x8000000",
        "machine nft:   }",
        "machine nft:   chain pinned_forward {",
        "machine nft:     type filter hook forward priority -2000;",
        "machine nft:     ct mark & 0x8000000 != 0 goto restore_client",
        "machine nft:   }",
        "machine nft:   chain pinned_input {",
        "machine nft:     type filter hook input priority -2000;",
        "machine nft:     ct mark & 0x8000000 != 0 goto restore_client",
        "machine nft:   }",
        "machine nft:   chain pinned_output {",
        "machine nft:     type route hook output priority 2000;",
        "machine nft:     ct mark & 0x8000000 != 0 goto replace_client",
        "machine nft:   }",
        "machine nft:   chain pinned_postrouting {",
        "machine nft:     type filter hook postrouting priority -2000;",
        "machine nft:     ct mark & 0x8000000 != 0 goto restore_client",
        "machine nft:   }",
        "machine nft:   chain pinned_prerouting {",
        "machine nft:     type filter hook prerouting priority 2000;",
        "machine nft:     ct mark & 0x8000000 != 0 goto replace_client",
        "machine nft:   }",
        "machine nft:   chain published_output {",
        "machine nft:     type nat hook output priority -100;",
        "machine nft:     meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports",
        "machine nft:     meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports",
        "machine nft:   }",
        "machine nft:   chain published_over_ipv6 {",
        "machine nft:     type nat hook input priority 100;",
        "machine nft:     meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @ipv4_only reject",
        "machine nft:     meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @relayed meta mark set meta mark | 0x4000000",
        "machine nft:   }",
        "machine nft:   chain published_prerouting {",
        "machine nft:     type nat hook prerouting priority dstnat;",
        "machine nft:     ip daddr 169.254.255.53 drop",
        "machine nft:     ip daddr 127.0.0.0/8 accept",
        "machine nft:     meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports",
        "machine nft:     meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports",
        "machine nft:   }",
        "machine nft:   chain raw_output {",
        "machine nft:     type filter hook output priority raw;",
        "machine nft:     udp dport 4789 ip saddr 192.0.2.1 notrack accept",
        "machine nft:     ip saddr 169.254.255.53 goto dns_responses",
        "machine nft:   }",
        "machine nft:   chain raw_prerouting {",
        "machine nft:     type filter hook prerouting priority raw;",
        "machine nft:     iifname "ruche.*" jump from_networks",
        "machine nft:     meta l4proto udp goto udp_prerouting",
        "machine nft:   }",
        "machine nft:   chain remap_source_port {",
        "machine nft:     meta l4proto udp ip daddr @members4 masquerade to :49408-65535",
        "machine nft:     meta l4proto udp udp sport 4789-4791 masquerade to :49408-65535",
        "machine nft:   }",
        "machine nft:   chain replace_client {",
        "machine nft:     ct direction original ip saddr set 192.0.0.8",
        "machine nft:     ct direction reply ip daddr set 192.0.0.8",
        "machine nft:   }",
        "machine nft:   chain restore_client {",
        "machine nft:     ct direction original ip saddr set ct original ip saddr",
        "machine nft:     ct direction reply ip daddr set ct original ip saddr",
        "machine nft:   }",
        "machine nft:   chain source_nat {",
        "machine nft:     type nat hook postrouting priority srcnat;",
        "machine nft:     ip saddr 127.0.0.0/8 oifname "ruche.*" masquerade",
        "machine nft:     ip saddr @subnets masquerade",
        "machine nft:     ip6 saddr @subnets6 masquerade",
        "machine nft:   }",
        "machine nft:   chain udp_prerouting {",
        "machine nft:     udp dport 4789 goto from_nodes",
        "machine nft:     udp sport 4789 jump drop_spoofed",
        "machine nft:   }",
        "machine nft: }",
        "machine nft: add chain inet ruche_networks by_ruche",
        "r-net-demo netlink: link set dev vx0 mtu 1450 master br0 up",
        "r-net-demo netlink: link set dev tweb1 mtu 1450 master br0 up",
        "r-net-demo netlink: link set dev br0 mtu 1450 address 02:42:0a:00:01:02 up",
        "r-net-demo netlink: address replace 10.0.1.2/24 dev br0",
        "r-net-demo netlink: address replace 10.0.1.9/32 dev br0",
        "r-net-demo netlink: link set dev gw mtu 1500 address 02:42:a9:fe:ff:02 up",
        "r-net-demo netlink: address replace 169.254.255.2/32 dev gw",
        "r-net-demo netlink: neigh replace 169.254.255.1 lladdr 02:42:a9:fe:ff:01 dev gw nud permanent",
        "r-net-demo netlink: route replace default via 169.254.255.1 onlink dev gw",
        "r-net-demo netlink: neigh replace 10.0.1.4 lladdr 02:42:0a:00:01:04 dev vx0 nud permanent",
        "r-web1 netlink: link set dev eth0 mtu 1450 address 02:42:0a:00:01:03 up",
        "r-web1 netlink: address replace 10.0.1.3/24 dev eth0",
        "r-web1 netlink: route replace default via 10.0.1.2 onlink dev eth0",
        "r-web1 netlink: route replace 169.254.255.53 via 10.0.1.2 onlink dev eth0",
        "r-web1 netlink: route replace 127.0.0.11 via 10.0.1.2 onlink dev eth0",
      ],
      [
        "r-net-demo netlink: fdb replace 02:42:0a:00:01:04 dev vx0 dst 192.0.2.2 self permanent",
        "r-net-demo netlink: fdb replace 02:42:0a:00:01:04 dev vx0 master static",
      ],
      [
        "machine wait: ruche.demo",
        "r-net-demo nft: add table bridge ruche_networks",
        "r-net-demo nft: delete table bridge ruche_networks",
        "r-net-demo nft: table bridge ruche_networks {",
        "r-net-demo nft:   set local4 { type ipv4_addr; size 256; elements = { 10.0.1.3 }; }",
        "r-net-demo nft:   set sources4 { type ifname . ether_addr . ipv4_addr; elements = { "tweb1" . 02:42:0a:00:01:03 . 10.0.1.3 }; }",
        "r-net-demo nft:   map tasks { type ifname : verdict; size 256; elements = { "tweb1" : goto from_web1 }; }",
        "r-net-demo nft:   chain from_tasks {",
        "r-net-demo nft:     type filter hook prerouting priority -300;",
        "r-net-demo nft:     iifname "vx0" accept",
        "r-net-demo nft:     iifname vmap @tasks",
        "r-net-demo nft:     iifname . ether saddr . ip saddr @sources4 accept",
        "r-net-demo nft:     iifname "t*" drop",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain from_web1 {",
        "r-net-demo nft:     ether saddr != 02:42:0a:00:01:03 drop",
        "r-net-demo nft:     ip saddr { 10.0.1.3 } ip daddr != 169.254.255.53 accept",
        "r-net-demo nft:     ip daddr 169.254.255.53 limit rate over 5000/second burst 250 packets drop",
        "r-net-demo nft:     ip saddr { 10.0.1.3 } accept",
        "r-net-demo nft:     arp saddr ip { 10.0.1.3 } accept",
        "r-net-demo nft:     drop",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain select_replies {",
        "r-net-demo nft:     type filter hook prerouting priority -200;",
        "r-net-demo nft:     meta pkttype != other accept",
        "r-net-demo nft:     tcp dport 0-32767 tcp sport 32768-65535 iifname "vx0" accept",
        "r-net-demo nft:     tcp sport 0-32767 tcp dport 32768-65535 ip daddr != @local4 accept",
        "r-net-demo nft:     meta l4proto tcp goto to_ip_stack",
        "r-net-demo nft:     meta l4proto { udp, sctp } goto to_ip_stack",
        "r-net-demo nft:     icmp type { destination-unreachable, time-exceeded, parameter-problem } goto to_ip_stack",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain to_ip_stack {",
        "r-net-demo nft:     ip ttl 1 accept",
        "r-net-demo nft:     ip6 hoplimit 1 accept",
        "r-net-demo nft:     ip saddr 10.0.1.0/24 ip daddr 10.0.1.0/24 meta pkttype set host ether daddr set 02:42:0a:00:01:02 accept",
        "r-net-demo nft:   }",
        "r-net-demo nft: }",
        "r-net-demo nft: add chain bridge ruche_networks by_ruche",
        "r-net-demo nft: add table inet ruche_networks",
        "r-net-demo nft: delete table inet ruche_networks",
        "r-net-demo nft: table inet ruche_networks {",
        "r-net-demo nft:   set hairpin4 { type ipv4_addr . ipv4_addr; elements = { 10.0.1.3 . 10.0.1.3 }; }",
        "r-net-demo nft:   map services4 { type ipv4_addr : verdict; elements = { 10.0.1.9 : goto to_web_4 }; }",
        "r-net-demo nft:   chain probe_responses {",
        "r-net-demo nft:     type filter hook output priority raw;",
        "r-net-demo nft:     ip saddr 10.0.1.2 tcp sport 9 oifname "br0" notrack",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain skip_conntrack {",
        "r-net-demo nft:     type filter hook prerouting priority raw;",
        "r-net-demo nft:     ip daddr 10.0.1.2 tcp dport 9 iifname "br0" notrack accept",
        "r-net-demo nft:     iifname "br0" ip daddr 10.0.1.0/24 accept",
        "r-net-demo nft:     iifname "gw" ip saddr 169.254.255.53 tcp dport 9 accept",
        "r-net-demo nft:     notrack",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain source_nat {",
        "r-net-demo nft:     type nat hook postrouting priority srcnat;",
        "r-net-demo nft:     iifname "gw" ip saddr 169.254.255.53 tcp dport 9 snat ip to 10.0.1.2",
        "r-net-demo nft:     ct status dnat ip saddr . ip daddr @hairpin4 snat ip to 10.0.1.2",
        "r-net-demo nft:     ct status dnat tcp dport 32768-65535 snat ip to ip saddr : 32768-65535",
        "r-net-demo nft:     tcp sport 32768-65535 tcp dport 32768-65535 snat ip to ip saddr : 32768-65535",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain stray_resets {",
        "r-net-demo nft:     type filter hook forward priority filter;",
        "r-net-demo nft:     tcp flags rst ct state invalid drop",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain to_services {",
        "r-net-demo nft:     type nat hook prerouting priority dstnat;",
        "r-net-demo nft:     meta l4proto { tcp, udp, sctp } ip daddr vmap @services4",
        "r-net-demo nft:   }",
        "r-net-demo nft:   chain to_web_4 {",
        "r-net-demo nft:     dnat ip to numgen inc mod 2 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }",
        "r-net-demo nft:     dnat ip to 10.0.1.3",
        "r-net-demo nft:   }",
        "r-net-demo nft: }",
        "r-net-demo nft: add chain inet ruche_networks by_ruche",
        "r-net-demo wait: tweb1",
        "r-net-demo wait: gw",
        "r-web1 nft: add table inet ruche_networks",
        "r-web1 nft: delete table inet ruche_networks",
        "r-web1 nft: table inet ruche_networks {",
        "r-web1 nft:   chain to_dns {",
        "r-web1 nft:     type nat hook output priority -100;",
        "r-web1 nft:     ip daddr 127.0.0.11 udp dport 53 dnat ip to 169.254.255.53",
        "r-web1 nft:     ip daddr 127.0.0.11 tcp dport 53 dnat ip to 169.254.255.53",
        "r-web1 nft:   }",
        "r-web1 nft: }",
        "r-web1 nft: add chain inet ruche_networks by_ruche",
        "r-web1 wait: eth0",
      ],
    ]
  `);
});

test('links new tasks without networks in shared batches, with no commands for existing or removed tasks', () => {
  const defaultBridgePlan = (...ids: readonly string[]) =>
    planNode({
      ...demoDesiredState(),
      defaultBridgeTasks: ids.map((id, index) => ({
        id: id as TaskId,
        namespace: `r-${id}`,
        address: `169.254.0.${index + 1}`,
      })),
    });
  const before = defaultBridgePlan('old');
  const after = defaultBridgePlan('old', 'one', 'two');
  const state = new Map([...before, ['r-one', []], ['r-two', []]]);
  expect(diffLines(state, after)).toMatchInlineSnapshot(`
    [
      [
        "machine netlink: link add ruche._one mtu 1500 address 02:42:a9:fe:ff:01 type veth peer name eth0 netns r-one",
        "machine netlink: link set dev ruche._one mtu 1500 address 02:42:a9:fe:ff:01 up",
        "machine netlink: link add ruche._two mtu 1500 address 02:42:a9:fe:ff:01 type veth peer name eth0 netns r-two",
        "machine netlink: link set dev ruche._two mtu 1500 address 02:42:a9:fe:ff:01 up",
      ],
      [
        "machine netlink: sysctl net/ipv4/conf/ruche._one/forwarding=1",
        "machine netlink: sysctl net/ipv4/conf/ruche._two/forwarding=1",
      ],
      [
        "machine netlink: link set dev ruche._one mtu 1500 address 02:42:a9:fe:ff:01 up",
        "machine netlink: address replace 169.254.255.1/32 dev ruche._one",
        "machine netlink: neigh replace 169.254.0.2 lladdr 02:42:a9:fe:00:02 dev ruche._one nud permanent",
        "machine netlink: address replace 169.254.255.53/32 dev ruche._one",
        "machine netlink: route replace 169.254.0.2 dev ruche._one",
        "machine netlink: link set dev ruche._two mtu 1500 address 02:42:a9:fe:ff:01 up",
        "machine netlink: address replace 169.254.255.1/32 dev ruche._two",
        "machine netlink: neigh replace 169.254.0.3 lladdr 02:42:a9:fe:00:03 dev ruche._two nud permanent",
        "machine netlink: address replace 169.254.255.53/32 dev ruche._two",
        "machine netlink: route replace 169.254.0.3 dev ruche._two",
        "r-one netlink: link set dev eth0 mtu 1500 address 02:42:a9:fe:00:02 up",
        "r-one netlink: address replace 169.254.0.2/32 dev eth0",
        "r-one netlink: neigh replace 169.254.255.1 lladdr 02:42:a9:fe:ff:01 dev eth0 nud permanent",
        "r-one netlink: route replace 169.254.255.1 dev eth0",
        "r-one netlink: route replace default via 169.254.255.1 onlink dev eth0",
        "r-one netlink: route replace 169.254.255.53 via 169.254.255.1 onlink dev eth0",
        "r-two netlink: link set dev eth0 mtu 1500 address 02:42:a9:fe:00:03 up",
        "r-two netlink: address replace 169.254.0.3/32 dev eth0",
        "r-two netlink: neigh replace 169.254.255.1 lladdr 02:42:a9:fe:ff:01 dev eth0 nud permanent",
        "r-two netlink: route replace 169.254.255.1 dev eth0",
        "r-two netlink: route replace default via 169.254.255.1 onlink dev eth0",
        "r-two netlink: route replace 169.254.255.53 via 169.254.255.1 onlink dev eth0",
      ],
      [
        "machine wait: ruche._one",
        "machine wait: ruche._two",
      ],
    ]
  `);
  expect(diffLines(new Map([[HOST_NAMESPACE, before.get(HOST_NAMESPACE) ?? []]]), before)).toEqual([]);
});

test('returns no commands when the state matches the plan', () => {
  expect(diffLines(complete)).toEqual([]);
});

test('adds or removes a remote endpoint without touching the others', () => {
  const endpoint = (index: number) => ({ addresses: [`10.0.1.${index}/24`], node: '192.0.2.2' });
  const next = planNode(demoDesiredState(demoNetwork({ remote: [endpoint(4), endpoint(5)] })));
  expect(diffLines(complete, next)).toEqual([
    [`${SANDBOX} netlink: neigh replace 10.0.1.5 lladdr 02:42:0a:00:01:05 dev vx0 nud permanent`],
    [
      `${SANDBOX} netlink: fdb replace 02:42:0a:00:01:05 dev vx0 dst 192.0.2.2 self permanent`,
      `${SANDBOX} netlink: fdb replace 02:42:0a:00:01:05 dev vx0 master static`,
    ],
  ]);
  expect(diffLines(next)).toEqual([
    [`${SANDBOX} netlink: neigh delete 10.0.1.5 dev vx0`],
    [
      `${SANDBOX} netlink: fdb delete 02:42:0a:00:01:05 dev vx0 dst 192.0.2.2 self`,
      `${SANDBOX} netlink: fdb delete 02:42:0a:00:01:05 dev vx0 master`,
    ],
  ]);
});

test('updates a link that is down or has the wrong MTU, and recreates a VXLAN device with the wrong ID', () => {
  const changed = (change: (item: Item) => Item) =>
    new Map([...complete].map(([name, items]) => [name, items.map(change)]));
  const down = changed((item) =>
    item.kind === 'link' && item.name === 'br0' ? { ...item, isDown: true, mtu: 9000 } : item,
  );
  expect(diffLines(down)).toEqual([[`${SANDBOX} netlink: link set dev br0 mtu 1450 address 02:42:0a:00:01:02 up`]]);
  const other = changed((item) => (item.kind === 'link' && item.type === 'vxlan' ? { ...item, vxlanId: 5 } : item));
  const lines = diffLines(other).flat();
  expect(lines[0]).toBe(`${SANDBOX} netlink: link delete vx0`);
  expect(lines.filter((line) => /link add vx0|neigh replace|fdb replace/.test(line))).toHaveLength(4);
});

test('recreates a veth pair if one end is missing', () => {
  const lost = without('r-web1', (item) => item.kind === 'link');
  const lines = diffLines(lost).flat();
  expect(lines[0]).toBe(`${SANDBOX} netlink: link delete ${bridgePortName(taskId)}`);
  expect(lines[1]).toBe(
    `${SANDBOX} netlink: link add ${bridgePortName(taskId)} mtu 1450 master br0 up type veth peer name eth0 netns r-web1`,
  );
});

test.each([
  ['IPv4', ['10.0.1.3/24'], [`${SANDBOX} wait`, 'r-web1 nft']],
  ['IPv6', ['10.0.1.3/24', 'fd00::3/64'], [`${SANDBOX} wait`, 'r-web1 nft', 'r-web1 wait']],
])(
  'links a task with %s to an existing bridge, and waits only for ends that may be late',
  (_, addresses, lastStage) => {
    const tasks = demoNetwork().tasks.map((task) => ({ ...task, addresses }));
    const desired = planNode(demoDesiredState(demoNetwork({ tasks })));
    const sandbox = withoutLinks(desired.get(SANDBOX) ?? [], ({ name }) => name !== bridgePortName(taskId));
    const stages = diffPlan(desired, new Map([...desired, [SANDBOX, sandbox], ['r-web1', []]]), isSandbox);
    expect(stages.map((stage) => stage.map(({ namespace, program }) => `${namespace} ${program}`))).toEqual([
      [`${SANDBOX} netlink`],
      ['r-web1 netlink'],
      lastStage,
    ]);
  },
);

test("sets a link's sysctls again when it is recreated", () => {
  const lines = diffLines(new Map([...complete].filter(([name]) => name !== SANDBOX))).flat();
  expect(lines).toContain('machine netlink: link delete ruche.demo');
  expect(lines.filter((line) => line.startsWith('machine netlink: sysctl'))).toEqual([
    expect.stringContaining('ruche.demo/route_localnet'),
    expect.stringContaining('ruche.demo/forwarding'),
  ]);
});

test("skips a task whose namespace does not exist yet and keeps a task's own items", () => {
  const absent = new Map([...complete].filter(([name]) => name !== 'r-web1'));
  absent.set(
    SANDBOX,
    (complete.get(SANDBOX) ?? []).filter((item) => item.kind !== 'link' || item.name !== bridgePortName(taskId)),
  );
  expect(diffLines(absent)).toEqual([]);
  const own: Item = { kind: 'address', device: 'eth0', address: '10.9.9.9/32' };
  const more = new Map([...complete, ['r-web1', [...(complete.get('r-web1') ?? []), own]] as const]);
  expect(diffLines(more)).toEqual([]);
});

test('removes unplanned sandboxes, links and tables', () => {
  expect(diffLines(complete, planNode(demoDesiredState()))).toEqual([
    [`machine netlink: netns delete ${SANDBOX}`],
    ['machine netlink: link delete ruche.demo'],
    ['machine nft: delete table inet ruche_networks'],
  ]);
});

test('restores the neighbor entries of the routing mesh after a change of the MTU', () => {
  const ingressWith = (mtu: number) => planNode(demoDesiredState({ ...demoNetwork(), published: [], mtu }));
  const lines = diffLines(ingressWith(1450), ingressWith(1350)).flat();
  expect(lines.filter((line) => line.includes('dev br0'))).toEqual([
    expect.stringContaining('link set dev br0 mtu 1350'),
    expect.stringContaining('neigh replace 10.0.1.4'),
  ]);
});

import { expect, test } from 'vitest';
import { demoDesiredState, demoNetwork, taskId } from '../../../test/support/network/plan.ts';
import type { NetworkId } from '../../model/index.ts';
import { textOf } from './items.ts';
import { HOST_NAMESPACE } from './names.ts';
import { type NodePlan, planNode } from './plan.ts';

const textsOf = (plan: NodePlan) =>
  Object.fromEntries([...plan].map(([namespace, items]) => [namespace || 'machine', items.map(textOf)]));

test('plans a sandbox with static forwarding entries for a network with a local task', () => {
  expect(textsOf(planNode(demoDesiredState(demoNetwork())))).toMatchInlineSnapshot(`
    {
      "machine": [
        "setting ipv4/ip_forward = 1",
        "setting netfilter/nf_conntrack_tcp_timeout_close_wait = 3600",
        "setting ipv4/neigh/default/gc_thresh2 = 32768",
        "setting ipv4/neigh/default/gc_thresh3 = 65536",
        "setting ipv6/neigh/default/gc_thresh2 = 32768",
        "setting ipv6/neigh/default/gc_thresh3 = 65536",
        "table inet ruche_networks {
      map address_ports { type ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service; }
      set dns_clients { type ipv4_addr; flags dynamic, timeout; timeout 10s; size 32766; }
      set docker_bridges { type ifname; elements = { "docker0", "docker_gwbridge" }; }
      set encrypted { type ipv4_addr; flags interval; }
      set encrypted6 { type ipv6_addr; flags interval; }
      map host_ports { type inet_proto . inet_service : ipv4_addr . inet_service; }
      set ipv4_only { type inet_proto . inet_service; }
      set isolated_links { type ifname; }
      set isolated_links6 { type ifname; }
      set members4 { type ipv4_addr; size 256; elements = { 192.0.2.1, 192.0.2.2 }; }
      set members6 { type ipv6_addr; size 256; }
      set metadata4 { type ipv4_addr; elements = { 100.100.100.200, 168.63.129.16, 169.254.169.254, 169.254.170.2, 169.254.42.42, 192.0.0.192 }; }
      set metadata6 { type ipv6_addr; elements = { fd00:42::42, fd00:ec2::254, fd20:ce::254 }; }
      set metadata_clients4 { type ipv4_addr; }
      set metadata_clients6 { type ipv6_addr; }
      set published { type inet_proto . inet_service; }
      set relayed { type inet_proto . inet_service; }
      set same_link { type ifname . ifname; }
      set sealed4 { type ipv4_addr; }
      set sealed6 { type ipv6_addr; }
      set subnets { type ipv4_addr; flags interval; elements = { 10.0.1.0/24, 169.254.0.0/17 }; }
      set subnets6 { type ipv6_addr; flags interval; }
      chain container_egress {
        type nat hook postrouting priority srcnat - 1;
        meta l4proto udp iifname "ruche.*" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port
        meta l4proto udp iifname "docker0" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port
        meta l4proto udp iifname "docker_gwbridge" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port
        meta l4proto udp iifname "br-*" oifname != "ruche.*" ip saddr != @members4 jump remap_source_port
      }
      chain data_path_forward {
        ip daddr @members4 jump forward_to_nodes
        iifname "ruche.*" ct state new drop
      }
      chain data_path_input {
        type nat hook input priority 100;
        udp dport 4789 jump from_nodes
        udp dport 4789 drop
      }
      chain dns_queries {
        udp dport 53 udp dport set 10053 notrack
        tcp dport 53 tcp dport set 10053 notrack
      }
      chain dns_responses {
        udp sport 10053 udp sport set 53 notrack
        tcp sport 10053 tcp sport set 53 notrack
      }
      chain drop_routed {
        meta iifkind "bridge" iifname . oifname @same_link return
        drop
      }
      chain drop_spoofed {
        iifname "docker0" fib saddr . iif oif missing drop
        iifname "docker_gwbridge" fib saddr . iif oif missing drop
        iifname "br-*" fib saddr . iif oif missing drop
      }
      chain drop_unencrypted {
      }
      chain forward_filter {
        type filter hook forward priority filter - 1;
        jump drop_unencrypted
        udp dport 4789 jump data_path_forward
        meta l4proto 112 ip daddr @members4 jump forward_to_nodes
        ct state established accept
        meta nfproto ipv4 iifname @isolated_links oifname @isolated_links jump drop_routed
        meta nfproto ipv6 iifname @isolated_links6 oifname @isolated_links6 jump drop_routed
        ct status dnat accept
        iifname "ruche.*" ip saddr @sealed4 reject
        iifname "ruche.*" ip6 saddr @sealed6 reject
        iifname "ruche.*" tcp dport 80 ip daddr @metadata4 ip saddr != @metadata_clients4 reject with tcp reset
        iifname "ruche.*" tcp dport 80 ip6 daddr @metadata6 ip6 saddr != @metadata_clients6 reject with tcp reset
        oifname "ruche.*" ct state new,invalid,untracked drop
        iifname "ruche.*" ct state invalid drop
        iifname "ruche.*" oifname @docker_bridges ct state new,untracked drop
      }
      chain forward_to_nodes {
        iifname "ruche.*" drop
        jump drop_spoofed
        iifname "docker0" ip saddr != @members4 fib daddr . iif oif missing drop
        iifname "docker_gwbridge" ip saddr != @members4 fib daddr . iif oif missing drop
        iifname "br-*" ip saddr != @members4 fib daddr . iif oif missing drop
      }
      chain from_default_bridge {
        meta nfproto ipv6 drop
        fib saddr . iif oif missing drop
        ip daddr 169.254.255.53 update @dns_clients { ip saddr limit rate over 5000/second burst 250 packets } drop
      }
      chain from_networks {
        iifname "ruche._*" jump from_default_bridge
        ip daddr 169.254.255.53 goto dns_queries
        ip daddr 127.0.0.0/8 drop
      }
      chain from_nodes {
        iifname "docker0" ip daddr 192.0.2.1 fib saddr . iif oif missing drop
        iifname "docker_gwbridge" ip daddr 192.0.2.1 fib saddr . iif oif missing drop
        iifname "br-*" ip daddr 192.0.2.1 fib saddr . iif oif missing drop
        ip daddr 192.0.2.1 ip saddr @members4 notrack accept
        fib daddr type { local, broadcast, multicast, anycast } drop
      }
      chain pin_connections {
        type nat hook prerouting priority -150;
        meta nfproto ipv4 fib saddr oifname "ruche.*" iifname != "ruche.*" iifname != "lo" fib daddr type local ct mark set ct mark | 0x8000000
      }
      chain pinned_forward {
        type filter hook forward priority -2000;
        ct mark & 0x8000000 != 0 goto restore_client
      }
      chain pinned_input {
        type filter hook input priority -2000;
        ct mark & 0x8000000 != 0 goto restore_client
      }
      chain pinned_output {
        type route hook output priority 2000;
        ct mark & 0x8000000 != 0 goto replace_client
      }
      chain pinned_postrouting {
        type filter hook postrouting priority -2000;
        ct mark & 0x8000000 != 0 goto restore_client
      }
      chain pinned_prerouting {
        type filter hook prerouting priority 2000;
        ct mark & 0x8000000 != 0 goto replace_client
      }
      chain published_output {
        type nat hook output priority -100;
        meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports
        meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports
      }
      chain published_over_ipv6 {
        type nat hook input priority 100;
        meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @ipv4_only reject
        meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @relayed meta mark set meta mark | 0x4000000
      }
      chain published_prerouting {
        type nat hook prerouting priority dstnat;
        ip daddr 169.254.255.53 drop
        ip daddr 127.0.0.0/8 accept
        meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports
        meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports
      }
      chain raw_output {
        type filter hook output priority raw;
        udp dport 4789 ip saddr 192.0.2.1 notrack accept
        ip saddr 169.254.255.53 goto dns_responses
      }
      chain raw_prerouting {
        type filter hook prerouting priority raw;
        iifname "ruche.*" jump from_networks
        meta l4proto udp goto udp_prerouting
      }
      chain remap_source_port {
        meta l4proto udp ip daddr @members4 masquerade to :49408-65535
        meta l4proto udp udp sport 4789-4791 masquerade to :49408-65535
      }
      chain replace_client {
        ct direction original ip saddr set 192.0.0.8
        ct direction reply ip daddr set 192.0.0.8
      }
      chain restore_client {
        ct direction original ip saddr set ct original ip saddr
        ct direction reply ip daddr set ct original ip saddr
      }
      chain source_nat {
        type nat hook postrouting priority srcnat;
        ip saddr 127.0.0.0/8 oifname "ruche.*" masquerade
        ip saddr @subnets masquerade
        ip6 saddr @subnets6 masquerade
      }
      chain udp_prerouting {
        udp dport 4789 goto from_nodes
        udp sport 4789 jump drop_spoofed
      }
    }",
        "link ruche.demo veth mtu 1500 mac 02:42:a9:fe:ff:01",
        "address 169.254.255.1/32 dev ruche.demo",
        "neighbor 169.254.255.2 dev ruche.demo at 02:42:a9:fe:ff:02",
        "address 169.254.255.53/32 dev ruche.demo",
        "route 4 10.0.1.0/24 via 169.254.255.2 dev ruche.demo",
        "setting ipv4/conf/ruche.demo/route_localnet = 1",
        "setting ipv4/conf/ruche.demo/forwarding = 1",
      ],
      "r-net-demo": [
        "setting ipv4/ip_forward = 1",
        "setting bridge/bridge-nf-call-iptables = 0",
        "setting bridge/bridge-nf-call-ip6tables = 0",
        "setting ipv4/conf/all/send_redirects = 0",
        "setting ipv4/conf/default/send_redirects = 0",
        "setting ipv4/conf/br0/send_redirects = 0",
        "setting ipv4/conf/br0/forwarding = 1",
        "setting ipv4/conf/gw/forwarding = 1",
        "setting ipv4/conf/all/arp_ignore = 0",
        "setting ipv4/conf/br0/arp_ignore = 0",
        "link vx0 vxlan mtu 1450 master br0 id 4097 port 4789 local 192.0.2.1",
        "link tweb1 veth mtu 1450 master br0",
        "link br0 bridge mtu 1450 mac 02:42:0a:00:01:02",
        "address 10.0.1.2/24 dev br0",
        "address 10.0.1.9/32 dev br0",
        "link gw veth mtu 1500 mac 02:42:a9:fe:ff:02",
        "address 169.254.255.2/32 dev gw",
        "neighbor 169.254.255.1 dev gw at 02:42:a9:fe:ff:01",
        "route 4 default via 169.254.255.1 dev gw",
        "forwarding 02:42:0a:00:01:04 dev vx0 to 192.0.2.2",
        "neighbor 10.0.1.4 dev vx0 at 02:42:0a:00:01:04",
        "setting netfilter/nf_conntrack_tcp_timeout_close_wait = 3600",
        "setting netfilter/nf_conntrack_tcp_be_liberal = 1",
        "setting netfilter/nf_conntrack_tcp_timeout_time_wait = 65",
        "table bridge ruche_networks {
      set local4 { type ipv4_addr; size 256; elements = { 10.0.1.3 }; }
      set sources4 { type ifname . ether_addr . ipv4_addr; elements = { "tweb1" . 02:42:0a:00:01:03 . 10.0.1.3 }; }
      map tasks { type ifname : verdict; size 256; elements = { "tweb1" : goto from_web1 }; }
      chain from_tasks {
        type filter hook prerouting priority -300;
        iifname "vx0" accept
        iifname vmap @tasks
        iifname . ether saddr . ip saddr @sources4 accept
        iifname "t*" drop
      }
      chain from_web1 {
        ether saddr != 02:42:0a:00:01:03 drop
        ip saddr { 10.0.1.3 } ip daddr != 169.254.255.53 accept
        ip daddr 169.254.255.53 limit rate over 5000/second burst 250 packets drop
        ip saddr { 10.0.1.3 } accept
        arp saddr ip { 10.0.1.3 } accept
        drop
      }
      chain select_replies {
        type filter hook prerouting priority -200;
        meta pkttype != other accept
        tcp dport 0-32767 tcp sport 32768-65535 iifname "vx0" accept
        tcp sport 0-32767 tcp dport 32768-65535 ip daddr != @local4 accept
        meta l4proto tcp goto to_ip_stack
        meta l4proto { udp, sctp } goto to_ip_stack
        icmp type { destination-unreachable, time-exceeded, parameter-problem } goto to_ip_stack
      }
      chain to_ip_stack {
        ip ttl 1 accept
        ip6 hoplimit 1 accept
        ip saddr 10.0.1.0/24 ip daddr 10.0.1.0/24 meta pkttype set host ether daddr set 02:42:0a:00:01:02 accept
      }
    }",
        "table inet ruche_networks {
      set hairpin4 { type ipv4_addr . ipv4_addr; elements = { 10.0.1.3 . 10.0.1.3 }; }
      map services4 { type ipv4_addr : verdict; elements = { 10.0.1.9 : goto to_web_4 }; }
      chain probe_responses {
        type filter hook output priority raw;
        ip saddr 10.0.1.2 tcp sport 9 oifname "br0" notrack
      }
      chain skip_conntrack {
        type filter hook prerouting priority raw;
        ip daddr 10.0.1.2 tcp dport 9 iifname "br0" notrack accept
        iifname "br0" ip daddr 10.0.1.0/24 accept
        iifname "gw" ip saddr 169.254.255.53 tcp dport 9 accept
        notrack
      }
      chain source_nat {
        type nat hook postrouting priority srcnat;
        iifname "gw" ip saddr 169.254.255.53 tcp dport 9 snat ip to 10.0.1.2
        ct status dnat ip saddr . ip daddr @hairpin4 snat ip to 10.0.1.2
        ct status dnat tcp dport 32768-65535 snat ip to ip saddr : 32768-65535
        tcp sport 32768-65535 tcp dport 32768-65535 snat ip to ip saddr : 32768-65535
      }
      chain stray_resets {
        type filter hook forward priority filter;
        tcp flags rst ct state invalid drop
      }
      chain to_services {
        type nat hook prerouting priority dstnat;
        meta l4proto { tcp, udp, sctp } ip daddr vmap @services4
      }
      chain to_web_4 {
        dnat ip to numgen inc mod 2 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }
        dnat ip to 10.0.1.3
      }
    }",
      ],
      "r-web1": [
        "link eth0 veth mtu 1450 mac 02:42:0a:00:01:03",
        "address 10.0.1.3/24 dev eth0",
        "route 4 default via 10.0.1.2 dev eth0",
        "route 4 169.254.255.53 via 10.0.1.2 dev eth0",
        "route 4 127.0.0.11 via 10.0.1.2 dev eth0",
        "table inet ruche_networks {
      chain to_dns {
        type nat hook output priority -100;
        ip daddr 127.0.0.11 udp dport 53 dnat ip to 169.254.255.53
        ip daddr 127.0.0.11 tcp dport 53 dnat ip to 169.254.255.53
      }
    }",
      ],
    }
  `);
});

test('routes only DNS queries out of an internal network', () => {
  const plan = textsOf(planNode(demoDesiredState(demoNetwork({ isInternal: true }))));
  expect(plan['r-net-demo']?.filter((text) => text.startsWith('route'))).toEqual([
    'route 4 169.254.255.53 via 169.254.255.1 dev gw',
  ]);
  expect(plan.machine?.join('\n')).toContain('elements = { 169.254.0.0/17 }');
});

test('produces the same plan regardless of input order', () => {
  const other = demoNetwork({ id: 'another' as NetworkId, vxlanId: 4098 });
  const [one, two] = [demoDesiredState(demoNetwork(), other), demoDesiredState(other, demoNetwork())];
  const reversed = { ...two, members: [...two.members].reverse() };
  expect(textsOf(planNode(reversed))).toEqual(textsOf(planNode(one)));
});

test('skips a network until the node has an address on it, and plans nothing without networks', () => {
  expect([...planNode(demoDesiredState(demoNetwork({ nodeAddresses: [] }))).keys()]).toEqual(['']);
  expect(textsOf(planNode(demoDesiredState()))).toEqual({ machine: [] });
});

test('forwards a host port to a task without networks', () => {
  const defaultBridgeTasks = [{ id: taskId, namespace: 'r-web1', address: '169.254.0.1' }];
  const hostPorts = [{ protocol: 'tcp', published: 8080, address: '169.254.0.1', target: 80 }] as const;
  const plan = textsOf(planNode({ ...demoDesiredState(), members: [], defaultBridgeTasks, hostPorts }));
  expect(plan).toMatchInlineSnapshot(`
    {
      "machine": [
        "setting ipv4/ip_forward = 1",
        "setting netfilter/nf_conntrack_tcp_timeout_close_wait = 3600",
        "setting ipv4/neigh/default/gc_thresh2 = 32768",
        "setting ipv4/neigh/default/gc_thresh3 = 65536",
        "setting ipv6/neigh/default/gc_thresh2 = 32768",
        "setting ipv6/neigh/default/gc_thresh3 = 65536",
        "table inet ruche_networks {
      map address_ports { type ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service; }
      set dns_clients { type ipv4_addr; flags dynamic, timeout; timeout 10s; size 32766; }
      set docker_bridges { type ifname; elements = { "docker0", "docker_gwbridge" }; }
      set encrypted { type ipv4_addr; flags interval; }
      set encrypted6 { type ipv6_addr; flags interval; }
      map host_ports { type inet_proto . inet_service : ipv4_addr . inet_service; elements = { tcp . 8080 : 169.254.0.1 . 80 }; }
      set ipv4_only { type inet_proto . inet_service; }
      set isolated_links { type ifname; }
      set isolated_links6 { type ifname; }
      set members4 { type ipv4_addr; size 256; }
      set members6 { type ipv6_addr; size 256; }
      set metadata4 { type ipv4_addr; elements = { 100.100.100.200, 168.63.129.16, 169.254.169.254, 169.254.170.2, 169.254.42.42, 192.0.0.192 }; }
      set metadata6 { type ipv6_addr; elements = { fd00:42::42, fd00:ec2::254, fd20:ce::254 }; }
      set metadata_clients4 { type ipv4_addr; }
      set metadata_clients6 { type ipv6_addr; }
      set published { type inet_proto . inet_service; }
      set relayed { type inet_proto . inet_service; elements = { tcp . 8080 }; }
      set same_link { type ifname . ifname; }
      set sealed4 { type ipv4_addr; }
      set sealed6 { type ipv6_addr; }
      set subnets { type ipv4_addr; flags interval; elements = { 169.254.0.0/17 }; }
      set subnets6 { type ipv6_addr; flags interval; }
      chain data_path_forward {
      }
      chain dns_queries {
        udp dport 53 udp dport set 10053 notrack
        tcp dport 53 tcp dport set 10053 notrack
      }
      chain dns_responses {
        udp sport 10053 udp sport set 53 notrack
        tcp sport 10053 tcp sport set 53 notrack
      }
      chain drop_routed {
        meta iifkind "bridge" iifname . oifname @same_link return
        drop
      }
      chain drop_unencrypted {
      }
      chain forward_filter {
        type filter hook forward priority filter - 1;
        jump drop_unencrypted
        udp dport 4789 jump data_path_forward
        ct state established accept
        meta nfproto ipv4 iifname @isolated_links oifname @isolated_links jump drop_routed
        meta nfproto ipv6 iifname @isolated_links6 oifname @isolated_links6 jump drop_routed
        ct status dnat accept
        iifname "ruche.*" ip saddr @sealed4 reject
        iifname "ruche.*" ip6 saddr @sealed6 reject
        iifname "ruche.*" tcp dport 80 ip daddr @metadata4 ip saddr != @metadata_clients4 reject with tcp reset
        iifname "ruche.*" tcp dport 80 ip6 daddr @metadata6 ip6 saddr != @metadata_clients6 reject with tcp reset
        oifname "ruche.*" ct state new,invalid,untracked drop
        iifname "ruche.*" ct state invalid drop
        iifname "ruche.*" oifname @docker_bridges ct state new,untracked drop
      }
      chain from_default_bridge {
        meta nfproto ipv6 drop
        fib saddr . iif oif missing drop
        ip daddr 169.254.255.53 update @dns_clients { ip saddr limit rate over 5000/second burst 250 packets } drop
      }
      chain from_networks {
        iifname "ruche._*" jump from_default_bridge
        ip daddr 169.254.255.53 goto dns_queries
        ip daddr 127.0.0.0/8 drop
      }
      chain pin_connections {
        type nat hook prerouting priority -150;
        meta nfproto ipv4 fib saddr oifname "ruche.*" iifname != "ruche.*" iifname != "lo" fib daddr type local ct mark set ct mark | 0x8000000
      }
      chain pinned_forward {
        type filter hook forward priority -2000;
        ct mark & 0x8000000 != 0 goto restore_client
      }
      chain pinned_input {
        type filter hook input priority -2000;
        ct mark & 0x8000000 != 0 goto restore_client
      }
      chain pinned_output {
        type route hook output priority 2000;
        ct mark & 0x8000000 != 0 goto replace_client
      }
      chain pinned_postrouting {
        type filter hook postrouting priority -2000;
        ct mark & 0x8000000 != 0 goto restore_client
      }
      chain pinned_prerouting {
        type filter hook prerouting priority 2000;
        ct mark & 0x8000000 != 0 goto replace_client
      }
      chain published_output {
        type nat hook output priority -100;
        meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports
        meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports
      }
      chain published_over_ipv6 {
        type nat hook input priority 100;
        meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @ipv4_only reject
        meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @relayed meta mark set meta mark | 0x4000000
      }
      chain published_prerouting {
        type nat hook prerouting priority dstnat;
        ip daddr 169.254.255.53 drop
        ip daddr 127.0.0.0/8 accept
        meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports
        meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports
      }
      chain raw_output {
        type filter hook output priority raw;
        ip saddr 169.254.255.53 goto dns_responses
      }
      chain raw_prerouting {
        type filter hook prerouting priority raw;
        iifname "ruche.*" jump from_networks
      }
      chain replace_client {
        ct direction original ip saddr set 192.0.0.8
        ct direction reply ip daddr set 192.0.0.8
      }
      chain restore_client {
        ct direction original ip saddr set ct original ip saddr
        ct direction reply ip daddr set ct original ip saddr
      }
      chain source_nat {
        type nat hook postrouting priority srcnat;
        ip saddr 127.0.0.0/8 oifname "ruche.*" masquerade
        ip saddr @subnets masquerade
        ip6 saddr @subnets6 masquerade
      }
    }",
        "link ruche._web1 veth mtu 1500 mac 02:42:a9:fe:ff:01",
        "address 169.254.255.1/32 dev ruche._web1",
        "neighbor 169.254.0.1 dev ruche._web1 at 02:42:a9:fe:00:01",
        "address 169.254.255.53/32 dev ruche._web1",
        "route 4 169.254.0.1 dev ruche._web1",
        "setting ipv4/conf/ruche._web1/route_localnet = 1",
        "setting ipv4/conf/ruche._web1/forwarding = 1",
      ],
      "r-web1": [
        "link eth0 veth mtu 1500 mac 02:42:a9:fe:00:01",
        "address 169.254.0.1/32 dev eth0",
        "neighbor 169.254.255.1 dev eth0 at 02:42:a9:fe:ff:01",
        "route 4 169.254.255.1 dev eth0",
        "route 4 default via 169.254.255.1 dev eth0",
        "route 4 169.254.255.53 via 169.254.255.1 dev eth0",
      ],
    }
  `);
});

test('publishes ports only on the configured addresses and loopback', () => {
  const hostPorts = [{ protocol: 'tcp', published: 8080, address: '10.0.1.3', target: 80 }] as const;
  const publishAddresses = ['192.0.2.1', '10.0.0.0/8', '2001:db8::1'];
  const { machine } = textsOf(planNode({ ...demoDesiredState(demoNetwork()), hostPorts, publishAddresses }));
  const where = 'fib daddr type local ip daddr { 127.0.0.0/8, 192.0.2.1, 10.0.0.0/8 } meta l4proto { tcp, udp, sctp }';
  expect(machine?.join('\n')).toContain(`${where} dnat ip to meta l4proto . th dport map @host_ports`);
});

test('uses tproxy for an ingress task only if the kernel supports it', () => {
  const desired = demoDesiredState(demoNetwork({ published: [] }));
  const rulesOf = (isTproxyMissing: boolean) => textsOf(planNode({ ...desired, isTproxyMissing }))['r-web1']?.at(-1);
  expect(rulesOf(false)).toContain('tproxy');
  expect(rulesOf(true)).toMatch(/^table (?![\s\S]*tproxy)/);
});

test('forwards a published SCTP port like TCP and UDP ports', () => {
  const port = {
    protocol: 'sctp',
    published: 9899,
    target: 99,
    balance: 'round-robin',
    preservesClientIp: true,
  } as const;
  const backends = [['10.0.1.3/24'], ['10.0.1.4/24']];
  const plan = planNode(demoDesiredState(demoNetwork({ published: [{ ...port, backends }] })));
  const lines = Object.values(textsOf(plan)).flatMap((texts) => texts.flatMap((text) => text.split('\n')));
  expect(lines.filter((line) => line.includes('sctp')).map((line) => line.trim())).toMatchInlineSnapshot(`
    [
      "set published { type inet_proto . inet_service; elements = { sctp . 9899 }; }",
      "set relayed { type inet_proto . inet_service; elements = { sctp . 9899 }; }",
      "meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports",
      "meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports",
      "meta nfproto ipv4 fib daddr type local meta l4proto { tcp, udp, sctp } dnat ip to meta l4proto . th dport map @host_ports",
      "meta l4proto { tcp, udp, sctp } dnat ip to ip daddr . meta l4proto . th dport map @address_ports",
      "map published { type inet_proto . inet_service : verdict; elements = { sctp . 9899 : goto port_sctp_9899 }; }",
      "chain port_sctp_9899 {",
      "meta l4proto sctp dnat ip to numgen inc mod 2 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }:99",
      "meta l4proto sctp dnat ip to 10.0.1.3:99",
    ]
  `);
});

test('adds no route that overlaps an existing host route', () => {
  const routes = (hostRoutes: readonly string[]) =>
    (planNode({ ...demoDesiredState(demoNetwork()), hostRoutes }).get(HOST_NAMESPACE) ?? []).flatMap((item) =>
      item.kind === 'route' ? item.to : [],
    );
  expect(routes(['192.168.0.0/16'])).toEqual(['10.0.1.0/24']);
  for (const range of ['10.0.1.0/24', '10.0.0.0/16', '10.0.1.77/32']) expect(routes([range])).toEqual([]);
});

test('takes 127.0.0.11 from a Docker Engine, unless the task needs its resolver', () => {
  const network = demoNetwork();
  const planWith = (fields: object) => {
    const tasks = network.tasks.map((task) => ({ ...task, ...fields }));
    return JSON.stringify(textsOf(planNode(demoDesiredState({ ...network, tasks }))));
  };
  expect(planWith({ needsEngineResolver: true })).toContain('127.0.0.11 udp dport 53 dnat');
  expect(planWith({ hasEngineResolver: true })).toMatch(/priority -101;.*127.0.0.11 udp dport 53 dnat/);
  expect(planWith({ hasEngineResolver: true, needsEngineResolver: true })).not.toContain('127.0.0.11');
});

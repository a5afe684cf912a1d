import { expect, test } from 'vitest';
import type { KnownFirewall } from './remediation.ts';
import { findBlockingRules } from './trace.ts';

/** Output captured from nft 1.0.6. */
const trace = `trace id f6e60fe6 inet ruche_doctor trace_prerouting packet: iif "e0" ip saddr 192.0.2.1 ip daddr 192.0.2.2 udp sport 41865 udp dport 4789 udp length 10
trace id f6e60fe6 inet ruche_doctor trace_prerouting rule udp dport 4789 meta nftrace set 1 (verdict continue)
trace id f6e60fe6 inet ruche_doctor trace_prerouting policy accept
trace id f6e60fe6 inet firewall input rule udp dport 4789 counter packets 0 bytes 0 drop comment "no tunnels" (verdict drop)
trace id 10ffb18f inet ruche_doctor trace_prerouting packet: iif "ruche.demo" ip saddr 10.0.1.3 ip daddr 198.51.100.1 icmp type echo-request
trace id 10ffb18f ip filter FORWARD policy drop
trace id 20ffb18f ip filter FORWARD policy drop
trace id 30ffb18f inet ruche_networks forward_filter rule ct state new drop (verdict drop)
`;

test('reports each blocking rule with a fix, and ignores drops by Ruche’s own rules', () => {
  expect(findBlockingRules(trace, 4789, [])).toEqual([
    {
      chain: 'inet firewall input',
      rule: 'udp dport 4789 drop comment "no tunnels"',
      fix: 'nft insert rule inet firewall input udp dport 4789 accept',
    },
    {
      chain: 'ip filter FORWARD',
      rule: 'policy drop',
      fix: 'nft insert rule ip filter FORWARD iifname "ruche.*" accept; nft insert rule ip filter FORWARD oifname "ruche.*" accept',
    },
  ]);
});

const packets = {
  fromNode: 'iif "eth0" ip saddr 192.0.2.2 ip daddr 192.0.2.1 udp sport 49239 udp dport 4789 udp length 94',
  toNode: 'oif "eth0" ip saddr 192.0.2.1 ip daddr 192.0.2.2 udp sport 49239 udp dport 4789 udp length 94',
  dnsQuery: 'iif "ruche.demo" ip saddr 10.0.0.5 ip daddr 169.254.255.53 udp sport 38381 udp dport 53 udp length 25',
  dnsResponse:
    'oif "ruche.demo" ip saddr 169.254.255.53 ip daddr 10.0.0.5 udp sport 10053 udp dport 38381 udp length 25',
  fromTask: 'iif "ruche.demo" ip saddr 10.0.0.5 ip daddr 192.0.2.2 tcp sport 38381 tcp dport 9 tcp flags == syn',
};
const fixesFor = (firewall: KnownFirewall, packet: keyof typeof packets, ...steps: readonly string[]) => {
  const lines = [`inet ruche_doctor trace_prerouting packet: ${packets[packet]}`, ...steps];
  return findBlockingRules(lines.map((line) => `trace id 34debb8f ${line}`).join('\n'), 4789, [firewall]).map(
    ({ fix }) => fix,
  );
};

test.each([
  ['fromNode', 'INPUT policy drop', 'ufw allow 4789/udp'],
  ['fromNode', 'ufw-reject-input rule reject (verdict drop)', 'ufw allow 4789/udp'],
  ['toNode', 'OUTPUT policy drop', 'ufw allow out 4789/udp'],
  ['dnsResponse', 'OUTPUT policy drop', 'ufw allow out from 169.254.255.53'],
  ['dnsQuery', 'INPUT policy drop', 'ufw allow in on ruche.+ to 169.254.255.53'],
  ['fromTask', 'FORWARD policy drop', 'ufw route allow in on ruche.+'],
  [
    'fromTask',
    'ufw-user-forward rule ip saddr 10.0.0.0/8 drop (verdict drop)',
    'find the rule with `ufw status numbered`, then run: ufw delete NUMBER',
  ],
  [
    'fromNode',
    'INPUT rule udp dport 4789 drop (verdict drop)',
    'nft insert rule ip filter INPUT udp dport 4789 accept',
  ],
] as const)('suggests a persistent ufw command for drops by ufw: %s, %s', (packet, step, fix) => {
  expect(fixesFor('ufw', packet, `ip filter ${step}`)).toEqual([fix]);
});

/** Returns the trace of a packet that firewalld 2.3.1 rejects. */
const rejectedIn = (hook: string, zone: string) =>
  [
    `filter_${hook}_POLICIES rule jump filter_IN_policy_allow-host-ipv6 (verdict jump filter_IN_policy_allow-host-ipv6)`,
    `filter_${hook}_POLICIES rule jump ${zone} (verdict jump ${zone})`,
    `${zone} rule jump ${zone}_pre (verdict jump ${zone}_pre)`,
    `filter_${hook}_POLICIES rule reject with icmpx admin-prohibited (verdict drop)`,
  ].map((step) => `inet firewalld ${step}`);

test('suggests opening the port in the firewalld zone that rejected it, both at runtime and permanently', () => {
  const command = 'firewall-cmd --zone=work --add-port=4789/udp';
  const fix = `${command} && ${command} --permanent`;
  expect(fixesFor('firewalld', 'fromNode', ...rejectedIn('INPUT', 'filter_IN_work'))).toEqual([fix]);
  // This is the trace from firewalld 1.3.3.
  const steps = [
    'inet firewalld filter_INPUT_ZONES rule goto filter_IN_work (verdict goto filter_IN_work)',
    'inet firewalld filter_IN_work rule reject with icmpx admin-prohibited (verdict drop)',
  ];
  expect(fixesFor('firewalld', 'fromNode', ...steps)).toEqual([fix]);
});

test('suggests disabling table ownership for a locked firewalld', () => {
  const fixes = [expect.stringContaining('NftablesTableOwner=no')];
  expect(fixesFor('locked firewalld', 'dnsQuery', ...rejectedIn('INPUT', 'filter_IN_public'))).toEqual(fixes);
  expect(fixesFor('locked firewalld', 'fromTask', ...rejectedIn('FORWARD', 'filter_FWD_public'))).toEqual(fixes);
});

test('ignores firewall rules that block tasks from reaching services on the host', () => {
  expect(fixesFor('ufw', 'fromTask', 'ip filter INPUT policy drop')).toEqual([]);
  expect(fixesFor('firewalld', 'fromTask', ...rejectedIn('INPUT', 'filter_IN_public'))).toEqual([]);
});

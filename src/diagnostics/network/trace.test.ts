import { expect, test } from 'vitest';
import type { KnownFirewall } from './remediation.ts';
import { blockedIn } from './trace.ts';

/** As nft 1.0.6 wrote it. */
const trace = `trace id f6e60fe6 inet ruche_doctor arriving packet: iif "e0" ip saddr 192.0.2.1 ip daddr 192.0.2.2 udp sport 41865 udp dport 4789 udp length 10
trace id f6e60fe6 inet ruche_doctor arriving rule udp dport 4789 meta nftrace set 1 (verdict continue)
trace id f6e60fe6 inet ruche_doctor arriving policy accept
trace id f6e60fe6 inet firewall input rule udp dport 4789 counter packets 0 bytes 0 drop comment "no tunnels" (verdict drop)
trace id 10ffb18f inet ruche_doctor arriving packet: iif "ruche.demo" ip saddr 10.0.1.3 ip daddr 198.51.100.1 icmp type echo-request
trace id 10ffb18f ip filter FORWARD policy drop
trace id 20ffb18f ip filter FORWARD policy drop
trace id 30ffb18f inet ruche_networks way_in rule ct state new drop (verdict drop)
`;

test('names who drops packets, and the rule that lets them pass; what our own rules drop is meant so', () => {
  expect(blockedIn(trace, 4789, [])).toEqual([
    {
      chain: 'inet firewall input',
      rule: 'udp dport 4789 drop comment "no tunnels"',
      mend: 'nft insert rule inet firewall input udp dport 4789 accept',
    },
    {
      chain: 'ip filter FORWARD',
      rule: 'policy drop',
      mend: 'nft insert rule ip filter FORWARD iifname "ruche.*" accept; nft insert rule ip filter FORWARD oifname "ruche.*" accept',
    },
  ]);
});

const packets = {
  ofNode: 'iif "eth0" ip saddr 192.0.2.2 ip daddr 192.0.2.1 udp sport 49239 udp dport 4789 udp length 94',
  toNode: 'oif "eth0" ip saddr 192.0.2.1 ip daddr 192.0.2.2 udp sport 49239 udp dport 4789 udp length 94',
  question: 'iif "ruche.demo" ip saddr 10.0.0.5 ip daddr 169.254.255.53 udp sport 38381 udp dport 53 udp length 25',
  answer: 'oif "ruche.demo" ip saddr 169.254.255.53 ip daddr 10.0.0.5 udp sport 10053 udp dport 38381 udp length 25',
  ofTask: 'iif "ruche.demo" ip saddr 10.0.0.5 ip daddr 192.0.2.2 tcp sport 38381 tcp dport 9 tcp flags == syn',
};
const mendsOf = (firewall: KnownFirewall, packet: keyof typeof packets, ...steps: readonly string[]) => {
  const lines = [`inet ruche_doctor arriving packet: ${packets[packet]}`, ...steps];
  return blockedIn(lines.map((line) => `trace id 34debb8f ${line}`).join('\n'), 4789, [firewall]).map(
    ({ mend }) => mend,
  );
};

test.each([
  ['ofNode', 'INPUT policy drop', 'ufw allow 4789/udp'],
  ['ofNode', 'ufw-reject-input rule reject (verdict drop)', 'ufw allow 4789/udp'],
  ['toNode', 'OUTPUT policy drop', 'ufw allow out 4789/udp'],
  ['answer', 'OUTPUT policy drop', 'ufw allow out from 169.254.255.53'],
  ['question', 'INPUT policy drop', 'ufw allow in on ruche.+ to 169.254.255.53'],
  ['ofTask', 'FORWARD policy drop', 'ufw route allow in on ruche.+'],
  [
    'ofTask',
    'ufw-user-forward rule ip saddr 10.0.0.0/8 drop (verdict drop)',
    'find it with `ufw status numbered`, then: ufw delete NUMBER',
  ],
  ['ofNode', 'INPUT rule udp dport 4789 drop (verdict drop)', 'nft insert rule ip filter INPUT udp dport 4789 accept'],
] as const)('ufw is mended by its own commands, which outlast a boot: %s, %s', (packet, step, mend) => {
  expect(mendsOf('ufw', packet, `ip filter ${step}`)).toEqual([mend]);
});

/** As firewalld 2.3.1 leads a packet. */
const refusedIn = (hook: string, zone: string) =>
  [
    `filter_${hook}_POLICIES rule jump filter_IN_policy_allow-host-ipv6 (verdict jump filter_IN_policy_allow-host-ipv6)`,
    `filter_${hook}_POLICIES rule jump ${zone} (verdict jump ${zone})`,
    `${zone} rule jump ${zone}_pre (verdict jump ${zone}_pre)`,
    `filter_${hook}_POLICIES rule reject with icmpx admin-prohibited (verdict drop)`,
  ].map((step) => `inet firewalld ${step}`);

test('firewalld is told to open the port in the zone that refused, now and after a reload', () => {
  const opening = 'firewall-cmd --zone=work --add-port=4789/udp';
  const mend = `${opening} && ${opening} --permanent`;
  expect(mendsOf('firewalld', 'ofNode', ...refusedIn('INPUT', 'filter_IN_work'))).toEqual([mend]);
  // As 1.3.3 does.
  const steps = [
    'inet firewalld filter_INPUT_ZONES rule goto filter_IN_work (verdict goto filter_IN_work)',
    'inet firewalld filter_IN_work rule reject with icmpx admin-prohibited (verdict drop)',
  ];
  expect(mendsOf('firewalld', 'ofNode', ...steps)).toEqual([mend]);
});

test('a firewalld that lets nobody change its table is told to', () => {
  const mends = [expect.stringContaining('NftablesTableOwner=no')];
  expect(mendsOf('locked firewalld', 'question', ...refusedIn('INPUT', 'filter_IN_public'))).toEqual(mends);
  expect(mendsOf('locked firewalld', 'ofTask', ...refusedIn('FORWARD', 'filter_FWD_public'))).toEqual(mends);
});

test('that they keep tasks from programs of the machine is what they are there for', () => {
  expect(mendsOf('ufw', 'ofTask', 'ip filter INPUT policy drop')).toEqual([]);
  expect(mendsOf('firewalld', 'ofTask', ...refusedIn('INPUT', 'filter_IN_public'))).toEqual([]);
});

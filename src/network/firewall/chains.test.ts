import { expect, test } from 'vitest';
import { acceptCommands, foreignChains, isUserChainEmpty, lastJumpTarget, removeAcceptCommands } from './chains.ts';

const chain = (table: string, name: string, overrides: object = { hook: 'forward', type: 'filter' }) => ({
  chain: { family: table.split(' ')[0], table: table.split(' ')[1], name, ...overrides },
});

test('finds every foreign chain that can drop container traffic', () => {
  const nftables = [
    { metainfo: { version: '1.0.6' } },
    chain('ip filter', 'FORWARD'),
    chain('ip filter', 'DOCKER-USER', {}),
    chain('ip filter', 'INPUT', { hook: 'input', type: 'filter' }),
    chain('inet firewalld', 'filter_FORWARD'),
    chain('ip filter', 'OUTPUT', { hook: 'output', type: 'filter' }),
    chain('ip6 filter', 'FORWARD'),
    chain('ip6 filter', 'OUTPUT', { hook: 'output', type: 'filter' }),
    chain('inet ruche_networks', 'forward_filter'),
    chain('inet ruche-user', 'published_ipv4'),
    chain('inet ruche_doctor', 'any'),
  ];
  expect(foreignChains(JSON.stringify({ nftables }))).toEqual([
    'ip filter FORWARD',
    'ip filter INPUT',
    'inet firewalld filter_FORWARD',
    'ip filter OUTPUT',
    'ip6 filter FORWARD',
  ]);
});

const listed = (chain: string, ...rules: readonly string[]) =>
  `table ip filter {\n\tchain ${chain} { # handle 1\n\t\ttype filter hook forward priority filter; policy drop;\n${rules
    .map((rule, index) => `\t\t${rule} # handle ${index + 2}\n`)
    .join('')}\t}\n}`;
const managed = ['iifname', 'oifname'].map(
  (match) => `${match} "ruche.*" counter packets 0 bytes 0 accept comment "ruche"`,
);
const rules = (command: string) =>
  ['iifname', 'oifname'].map((match) => `${command} ${match} "ruche.*" counter accept comment "ruche"`);

test("inserts accept rules after a chain's explicit rules and before its catch-all", () => {
  const chain = 'ip filter FORWARD';
  const [users, dropRule] = ['counter packets 7 bytes 420 jump DOCKER-USER', 'counter packets 0 bytes 0 reject'];
  expect(acceptCommands(chain, listed('FORWARD'))).toEqual(rules(`add rule ${chain}`));
  expect(acceptCommands(chain, listed('FORWARD', users))).toEqual(rules(`add rule ${chain}`));
  expect(acceptCommands(chain, listed('FORWARD', users, ...managed))).toEqual([]);
  expect(acceptCommands(chain, listed('FORWARD', users, dropRule))).toEqual(rules(`insert rule ${chain} handle 3`));
  expect(acceptCommands(chain, listed('FORWARD', users, ...managed, dropRule))).toEqual([]);
  const removal = [2, 3].map((handle) => `delete rule ${chain} handle ${handle}`);
  expect(acceptCommands(chain, listed('FORWARD', ...managed, users))).toEqual([
    ...removal,
    ...rules(`add rule ${chain}`),
  ]);
  expect(removeAcceptCommands(chain, listed('FORWARD', ...managed, users))).toEqual(removal);
});

test.each([
  'log prefix "fwd: " counter packets 0 bytes 0 drop',
  'log prefix "fwd: " flags all drop',
  'log flags tcp sequence,options flags ip options group 3 snaplen 20 queue-threshold 4 drop',
  'log level debug counter packets 0 bytes 0 reject with icmpx admin-prohibited',
  'counter name "x" drop comment "all others"',
  'xt match "comment" counter packets 0 bytes 0 xt target "REJECT"',
  'jump refuse comment "!fw4: Handle"',
  'counter packets 0 bytes 0 goto refuse',
])('inserts accept rules before a final rule that drops everything: %s', (dropRule) => {
  const chain = 'ip filter FORWARD';
  const rejectChain = listed(
    'refuse',
    'ip daddr 224.0.0.0/4 counter packets 0 bytes 0 drop',
    'limit rate 3/minute log prefix "no "',
    'meta l4proto tcp reject with tcp reset comment "!fw4: Reject TCP traffic"',
    'reject comment "!fw4: Reject any other traffic"',
  );
  const users = 'ip saddr 192.0.2.0/24 drop';
  const commandsFor = (listing: string) =>
    acceptCommands(chain, listing, lastJumpTarget(chain, listing) && rejectChain);
  expect(commandsFor(listed('FORWARD', users, dropRule))).toEqual(rules(`insert rule ${chain} handle 3`));
  expect(commandsFor(listed('FORWARD', users, ...managed, dropRule))).toEqual([]);
});

test.each([
  'log prefix "fwd: " ip saddr 192.0.2.0/24 drop',
  'log prefix "fwd: " iifname "eth0" drop',
  'log meta l4proto tcp drop',
  'limit rate 3/minute counter packets 0 bytes 0 drop',
  'log prefix "drop"',
  'meta l4proto tcp jump users',
  'jump users',
])('appends accept rules after a final rule that is conditional or drops nothing: %s', (rule) => {
  const chain = 'inet filter forward';
  const users = listed('users', 'ip saddr 192.0.2.7 accept', 'drop');
  expect(acceptCommands(chain, listed('forward', rule), users)).toEqual(rules(`add rule ${chain}`));
});

test('finds the jump target of the last foreign rule in the same table', () => {
  const chain = 'inet fw4 forward';
  expect(lastJumpTarget(chain, listed('forward', 'jump handle_reject', ...managed))).toBe('inet fw4 handle_reject');
  expect(lastJumpTarget(chain, listed('forward', 'jump handle_reject', 'iifname "eth0" jump users'))).toBeUndefined();
  expect(lastJumpTarget(chain, listed('forward'))).toBeUndefined();
});

test("inserts accept rules after ufw's rules and before its logging and reject chains", () => {
  const chain = 'ip filter FORWARD';
  const jumps = (...names: readonly string[]) =>
    names.map((name) => `counter packets 7 bytes 420 jump ufw-${name}-forward`);
  const [ufwRules, rest] = [jumps('before-logging', 'before', 'after'), jumps('after-logging', 'reject', 'track')];
  expect(acceptCommands(chain, listed('FORWARD', ...ufwRules, ...rest))).toEqual(
    rules(`insert rule ${chain} handle 5`),
  );
  expect(acceptCommands(chain, listed('FORWARD', ...ufwRules, ...rest, 'drop'))).toEqual(
    rules(`insert rule ${chain} handle 5`),
  );
  expect(acceptCommands(chain, listed('FORWARD', ...ufwRules, ...managed, ...rest))).toEqual([]);
  const users = 'ip saddr 192.0.2.0/24 drop';
  expect(acceptCommands(chain, listed('FORWARD', ...ufwRules, ...rest, users))).toEqual(rules(`add rule ${chain}`));
});

test("inserts accept rules first in firewalld's chain, whose zones reject unmatched packets", () => {
  const chain = 'inet firewalld filter_FORWARD';
  const zones = 'jump filter_FORWARD_ZONES';
  expect(acceptCommands(chain, listed('filter_FORWARD', zones, 'reject'))).toEqual(
    rules(`insert rule ${chain} handle 2`),
  );
  expect(acceptCommands(chain, listed('filter_FORWARD', ...managed, zones, 'reject'))).toEqual([]);
  expect(acceptCommands(chain, listed('filter_FORWARD', zones, ...managed))).toHaveLength(4);
});

test('treats the user chain as empty until it has a rule', () => {
  expect(isUserChainEmpty('table inet ruche-user {\n\tchain ruche-user { # handle 1\n\t}\n}')).toBe(true);
  expect(
    isUserChainEmpty('table inet ruche-user {\n\tchain ruche-user { # handle 1\n\t\tdrop # handle 4\n\t}\n}'),
  ).toBe(false);
});

test("accepts the node's DNS responses and probes before all other rules of an output chain", () => {
  const chain = 'ip filter OUTPUT';
  const output = (...texts: readonly string[]) => listed('OUTPUT', ...texts).replace('hook forward', 'hook output');
  const rule = 'oifname "ruche.*" ip saddr 169.254.255.53 counter accept comment "ruche"';
  const users = 'ip daddr 10.0.0.0/8 drop';
  expect(acceptCommands(chain, output())).toEqual([`add rule ${chain} ${rule}`]);
  expect(acceptCommands(chain, output(users))).toEqual([`insert rule ${chain} handle 2 ${rule}`]);
  expect(acceptCommands(chain, output(rule, users))).toEqual([]);
});

import { expect, test } from 'vitest';
import { chainsOfOthers, isUserChainEmpty, ledTo, notPassing, passing } from './chains.ts';

const chain = (table: string, name: string, more: object = { hook: 'forward', type: 'filter' }) => ({
  chain: { family: table.split(' ')[0], table: table.split(' ')[1], name, ...more },
});

test('every chain of others that can drop what is taken or passed on counts', () => {
  const nftables = [
    { metainfo: { version: '1.0.6' } },
    chain('ip filter', 'FORWARD'),
    chain('ip filter', 'DOCKER-USER', {}),
    chain('ip filter', 'INPUT', { hook: 'input', type: 'filter' }),
    chain('inet firewalld', 'filter_FORWARD'),
    chain('ip6 filter', 'FORWARD'),
    chain('inet ruche_networks', 'way_in'),
    chain('inet ruche-user', 'asked'),
    chain('inet ruche_doctor', 'any'),
  ];
  expect(chainsOfOthers(JSON.stringify({ nftables }))).toEqual([
    'ip filter FORWARD',
    'ip filter INPUT',
    'inet firewalld filter_FORWARD',
  ]);
});

const listed = (chain: string, ...rules: readonly string[]) =>
  `table ip filter {\n\tchain ${chain} { # handle 1\n\t\ttype filter hook forward priority filter; policy drop;\n${rules
    .map((rule, at) => `\t\t${rule} # handle ${at + 2}\n`)
    .join('')}\t}\n}`;
const ours = ['iifname', 'oifname'].map((way) => `${way} "ruche.*" counter packets 0 bytes 0 accept comment "ruche"`);
const rules = (place: string) =>
  ['iifname', 'oifname'].map((way) => `${place} ${way} "ruche.*" counter accept comment "ruche"`);

test('packets of networks pass where a chain has nothing against them, not where it drops them on purpose', () => {
  const chain = 'ip filter FORWARD';
  const [users, refusal] = ['counter packets 7 bytes 420 jump DOCKER-USER', 'counter packets 0 bytes 0 reject'];
  expect(passing(chain, listed('FORWARD'))).toEqual(rules(`add rule ${chain}`));
  expect(passing(chain, listed('FORWARD', users))).toEqual(rules(`add rule ${chain}`));
  expect(passing(chain, listed('FORWARD', users, ...ours))).toEqual([]);
  expect(passing(chain, listed('FORWARD', users, refusal))).toEqual(rules(`insert rule ${chain} handle 3`));
  expect(passing(chain, listed('FORWARD', users, ...ours, refusal))).toEqual([]);
  const removal = [2, 3].map((handle) => `delete rule ${chain} handle ${handle}`);
  expect(passing(chain, listed('FORWARD', ...ours, users))).toEqual([...removal, ...rules(`add rule ${chain}`)]);
  expect(notPassing(chain, listed('FORWARD', ...ours, users))).toEqual(removal);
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
])('they pass ahead of a last rule that refuses everything: %s', (refusal) => {
  const chain = 'ip filter FORWARD';
  const refuse = listed(
    'refuse',
    'ip daddr 224.0.0.0/4 counter packets 0 bytes 0 drop',
    'limit rate 3/minute log prefix "no "',
    'meta l4proto tcp reject with tcp reset comment "!fw4: Reject TCP traffic"',
    'reject comment "!fw4: Reject any other traffic"',
  );
  const users = 'ip saddr 192.0.2.0/24 drop';
  const passingIn = (listing: string) => passing(chain, listing, ledTo(chain, listing) && refuse);
  expect(passingIn(listed('FORWARD', users, refusal))).toEqual(rules(`insert rule ${chain} handle 3`));
  expect(passingIn(listed('FORWARD', users, ...ours, refusal))).toEqual([]);
});

test.each([
  'log prefix "fwd: " ip saddr 192.0.2.0/24 drop',
  'log prefix "fwd: " iifname "eth0" drop',
  'log meta l4proto tcp drop',
  'limit rate 3/minute counter packets 0 bytes 0 drop',
  'log prefix "drop"',
  'meta l4proto tcp jump users',
  'jump users',
])('they pass behind a last rule that refuses on purpose, or nothing: %s', (rule) => {
  const chain = 'inet filter forward';
  const users = listed('users', 'ip saddr 192.0.2.7 accept', 'drop');
  expect(passing(chain, listed('forward', rule), users)).toEqual(rules(`add rule ${chain}`));
});

test('the chain to which the last rule of others leaves everything is in the same table', () => {
  const chain = 'inet fw4 forward';
  expect(ledTo(chain, listed('forward', 'jump handle_reject', ...ours))).toBe('inet fw4 handle_reject');
  expect(ledTo(chain, listed('forward', 'jump handle_reject', 'iifname "eth0" jump users'))).toBeUndefined();
  expect(ledTo(chain, listed('forward'))).toBeUndefined();
});

test('they pass behind the rules of ufw, before it logs the rest as blocked and may refuse it', () => {
  const chain = 'ip filter FORWARD';
  const jumps = (...names: readonly string[]) =>
    names.map((name) => `counter packets 7 bytes 420 jump ufw-${name}-forward`);
  const [own, rest] = [jumps('before-logging', 'before', 'after'), jumps('after-logging', 'reject', 'track')];
  expect(passing(chain, listed('FORWARD', ...own, ...rest))).toEqual(rules(`insert rule ${chain} handle 5`));
  expect(passing(chain, listed('FORWARD', ...own, ...rest, 'drop'))).toEqual(rules(`insert rule ${chain} handle 5`));
  expect(passing(chain, listed('FORWARD', ...own, ...ours, ...rest))).toEqual([]);
  const users = 'ip saddr 192.0.2.0/24 drop';
  expect(passing(chain, listed('FORWARD', ...own, ...rest, users))).toEqual(rules(`add rule ${chain}`));
});

test('in the chain of firewalld they pass first: it refuses by zone what it does not know', () => {
  const chain = 'inet firewalld filter_FORWARD';
  const zones = 'jump filter_FORWARD_ZONES';
  expect(passing(chain, listed('filter_FORWARD', zones, 'reject'))).toEqual(rules(`insert rule ${chain} handle 2`));
  expect(passing(chain, listed('filter_FORWARD', ...ours, zones, 'reject'))).toEqual([]);
  expect(passing(chain, listed('filter_FORWARD', zones, ...ours))).toHaveLength(4);
});

test('the chain of users is empty as long as they put nothing there', () => {
  expect(isUserChainEmpty('table inet ruche-user {\n\tchain ruche-user { # handle 1\n\t}\n}')).toBe(true);
  expect(
    isUserChainEmpty('table inet ruche-user {\n\tchain ruche-user { # handle 1\n\t\tdrop # handle 4\n\t}\n}'),
  ).toBe(false);
});

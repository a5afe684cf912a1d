import { expect, test } from 'vitest';
import { legacyNotPassing, legacyPassing } from './iptables-legacy.ts';

const listed = (...rules: readonly string[]) =>
  ['-P INPUT ACCEPT', '-P FORWARD DROP', '-N reject', '-N users', ...rules.map((rule) => `-A ${rule}`), ''].join('\n');
const ours = ['FORWARD -i ruche.+ -j ACCEPT', 'FORWARD -o ruche.+ -j ACCEPT'];
const inserted = (place: number) => [
  `-I FORWARD ${place} -i ruche.+ -j ACCEPT`,
  `-I FORWARD ${place + 1} -o ruche.+ -j ACCEPT`,
];
const removal = ours.map((rule) => `-D ${rule}`);
const users = 'FORWARD -s 192.0.2.0/24 -j DROP';

test('packets of networks pass behind all rules of others, also where these came later', () => {
  expect(legacyPassing(listed())).toEqual(inserted(1));
  expect(legacyPassing(listed(users, 'FORWARD'))).toEqual(inserted(3));
  expect(legacyPassing(listed(users, ...ours))).toEqual([]);
  expect(legacyPassing(listed(...ours, users))).toEqual([...removal, ...inserted(2)]);
  expect(legacyPassing(listed(...ours, users, ...ours))).toEqual([...removal, ...removal, ...inserted(2)]);
  expect(legacyNotPassing(listed(...ours, users))).toEqual(removal);
  expect(legacyNotPassing(listed(users))).toEqual([]);
});

test.each([
  '-j DROP',
  '-j REJECT --reject-with icmp-host-prohibited',
  '-m comment --comment "all \\"others\\"" -j DROP',
  '-m comment --comment !fw3 -j reject',
  '-g reject',
])('they pass ahead of a last rule that refuses everything: %s', (rule) => {
  const reject = [
    'reject -m addrtype --src-type BROADCAST -j DROP',
    'reject -m limit --limit 3/min -j LOG --log-prefix "no "',
    'reject -p tcp -j REJECT --reject-with tcp-reset',
    'reject -j REJECT --reject-with icmp-port-unreachable',
  ];
  expect(legacyPassing(listed(users, `FORWARD ${rule}`, ...reject))).toEqual(inserted(2));
  expect(legacyPassing(listed(users, ...ours, `FORWARD ${rule}`, ...reject))).toEqual([]);
});

test('a last chain that also lets something pass refuses on purpose', () => {
  const allowed = ['FORWARD -j users', 'users -s 192.0.2.7/32 -j RETURN', 'users -j DROP'];
  expect(legacyPassing(listed(...allowed))).toEqual(inserted(2));
});

test('they pass behind the rules of ufw, before it logs the rest as blocked and may refuse it', () => {
  const jumps = (...names: readonly string[]) => names.map((name) => `FORWARD -j ufw-${name}-forward`);
  const [own, rest] = [jumps('before-logging', 'before', 'after'), jumps('after-logging', 'reject', 'track')];
  expect(legacyPassing(listed(...own, ...rest))).toEqual(inserted(4));
  expect(legacyPassing(listed(...own, ...ours, ...rest))).toEqual([]);
  expect(legacyPassing(listed(...own, ...rest, users))).toEqual(inserted(8));
});

test('a machine that lets nobody in lets its tasks ask for names', () => {
  const rule = '-d 169.254.255.53/32 -i ruche.+ -j ACCEPT';
  const closed = '-P INPUT DROP\n-A INPUT -i lo -j ACCEPT\n';
  expect(legacyPassing(closed)).toContain(`-I INPUT 2 ${rule}`);
  const open = `${closed}-A INPUT ${rule}\n`;
  expect(legacyPassing(open).join()).not.toContain('INPUT');
  expect(legacyNotPassing(open)).toEqual([`-D INPUT ${rule}`]);
});

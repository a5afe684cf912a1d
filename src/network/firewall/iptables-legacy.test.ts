import { expect, test } from 'vitest';
import { legacyAcceptCommands, legacyRemoveAcceptCommands } from './iptables-legacy.ts';

const listed = (...rules: readonly string[]) =>
  ['-P INPUT ACCEPT', '-P FORWARD DROP', '-N reject', '-N users', ...rules.map((rule) => `-A ${rule}`), ''].join('\n');
const managed = ['FORWARD -i ruche.+ -j ACCEPT', 'FORWARD -o ruche.+ -j ACCEPT'];
const inserted = (position: number) => [
  `-I FORWARD ${position} -i ruche.+ -j ACCEPT`,
  `-I FORWARD ${position + 1} -o ruche.+ -j ACCEPT`,
];
const removal = managed.map((rule) => `-D ${rule}`);
const users = 'FORWARD -s 192.0.2.0/24 -j DROP';

test('places accept rules after all foreign rules, including those added later', () => {
  expect(legacyAcceptCommands(listed())).toEqual(inserted(1));
  expect(legacyAcceptCommands(listed(users, 'FORWARD'))).toEqual(inserted(3));
  expect(legacyAcceptCommands(listed(users, ...managed))).toEqual([]);
  expect(legacyAcceptCommands(listed(...managed, users))).toEqual([...removal, ...inserted(2)]);
  expect(legacyAcceptCommands(listed(...managed, users, ...managed))).toEqual([...removal, ...removal, ...inserted(2)]);
  expect(legacyRemoveAcceptCommands(listed(...managed, users))).toEqual(removal);
  expect(legacyRemoveAcceptCommands(listed(users))).toEqual([]);
});

test.each([
  '-j DROP',
  '-j REJECT --reject-with icmp-host-prohibited',
  '-m comment --comment "all \\"others\\"" -j DROP',
  '-m comment --comment !fw3 -j reject',
  '-g reject',
])('inserts accept rules before a final rule that drops everything: %s', (rule) => {
  const reject = [
    'reject -m addrtype --src-type BROADCAST -j DROP',
    'reject -m limit --limit 3/min -j LOG --log-prefix "no "',
    'reject -p tcp -j REJECT --reject-with tcp-reset',
    'reject -j REJECT --reject-with icmp-port-unreachable',
  ];
  expect(legacyAcceptCommands(listed(users, `FORWARD ${rule}`, ...reject))).toEqual(inserted(2));
  expect(legacyAcceptCommands(listed(users, ...managed, `FORWARD ${rule}`, ...reject))).toEqual([]);
});

test('treats a final jump to a chain that also accepts packets as an explicit rule', () => {
  const allowed = ['FORWARD -j users', 'users -s 192.0.2.7/32 -j RETURN', 'users -j DROP'];
  expect(legacyAcceptCommands(listed(...allowed))).toEqual(inserted(2));
});

test("inserts accept rules after ufw's rules and before its logging and reject chains", () => {
  const jumps = (...names: readonly string[]) => names.map((name) => `FORWARD -j ufw-${name}-forward`);
  const [ufwRules, rest] = [jumps('before-logging', 'before', 'after'), jumps('after-logging', 'reject', 'track')];
  expect(legacyAcceptCommands(listed(...ufwRules, ...rest))).toEqual(inserted(4));
  expect(legacyAcceptCommands(listed(...ufwRules, ...managed, ...rest))).toEqual([]);
  expect(legacyAcceptCommands(listed(...ufwRules, ...rest, users))).toEqual(inserted(8));
});

test('allows DNS queries from tasks when the INPUT policy is DROP', () => {
  const rule = '-d 169.254.255.53/32 -i ruche.+ -j ACCEPT';
  const closed = '-P INPUT DROP\n-A INPUT -i lo -j ACCEPT\n';
  expect(legacyAcceptCommands(closed)).toContain(`-I INPUT 2 ${rule}`);
  const open = `${closed}-A INPUT ${rule}\n`;
  expect(legacyAcceptCommands(open).join()).not.toContain('INPUT');
  expect(legacyRemoveAcceptCommands(open)).toEqual([`-D INPUT ${rule}`]);
});

test('allows DNS responses first in OUTPUT, and only forwarded traffic for IPv6', () => {
  const rule = '-s 169.254.255.53/32 -o ruche.+ -j ACCEPT';
  const closed = listed('OUTPUT -d 10.0.0.0/8 -j DROP', ...managed);
  expect(legacyAcceptCommands(closed)).toEqual([`-I OUTPUT 1 ${rule}`]);
  expect(legacyAcceptCommands('-P INPUT DROP\n-P OUTPUT DROP\n', 'ip6tables')).toEqual(inserted(1));
});

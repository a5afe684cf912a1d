import { expect, test } from 'vitest';
import { firewallsIn } from './remediation.ts';

test('ufw is known while it is switched on', () => {
  const chains = (name: string) => `table ip filter {\n\tchain ${name} {\n\t}\n}\n`;
  expect(firewallsIn(chains('ufw-user-input'), '')).toEqual(['ufw']);
  expect(firewallsIn(chains('ufw-before-input'), '')).toEqual([]);
});

test('firewalld is locked where it owns its table', () => {
  const owned = 'table inet firewalld { # progname firewalld\n\tflags owner,persist\n\n}\n';
  expect(firewallsIn('', owned)).toEqual(['locked firewalld']);
  expect(firewallsIn('', 'table inet firewalld {\n}\n')).toEqual(['firewalld']);
});

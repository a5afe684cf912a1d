import { expect, test } from 'vitest';
import { parseFirewalls } from './remediation.ts';

test('detects ufw only while it is enabled', () => {
  const chains = (name: string) => `table ip filter {\n\tchain ${name} {\n\t}\n}\n`;
  expect(parseFirewalls(chains('ufw-user-input'), '')).toEqual(['ufw']);
  expect(parseFirewalls(chains('ufw-before-input'), '')).toEqual([]);
});

test('detects firewalld as locked if it owns its table', () => {
  const owned = 'table inet firewalld { # progname firewalld\n\tflags owner,persist\n\n}\n';
  expect(parseFirewalls('', owned)).toEqual(['locked firewalld']);
  expect(parseFirewalls('', 'table inet firewalld {\n}\n')).toEqual(['firewalld']);
});

import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { Firewall } from './firewall.ts';

function setUp() {
  const clock = new ManualClock();
  const host = { hooks: ['forward'], legacy: '' };
  const run = async (command: readonly string[], input: string) => {
    const chains = host.hooks.map((hook) => ({
      chain: { family: 'ip', table: 'filter', name: hook, hook, type: 'filter' },
    }));
    if (command.includes('chains')) return JSON.stringify({ nftables: chains });
    return input.includes('iptables-legacy -S') ? host.legacy : '';
  };
  const changes: boolean[] = [];
  const log = { warn: (fields: object) => expect.fail(JSON.stringify(fields)) };
  const firewall: Firewall = new Firewall({ run, clock, log, onChange: () => changes.push(firewall.isPresent) });
  const runNextCheck = async () => {
    clock.advance(5_000);
    await new Promise(setImmediate);
  };
  return { firewall, runNextCheck, host, changes };
}

test('assumes a firewall until the first check and remembers one that was detected', async () => {
  const { firewall, runNextCheck, host, changes } = setUp();
  expect(firewall.isPresent).toBe(true);
  await firewall.open();
  await runNextCheck();
  expect(changes).toEqual([false]);
  host.hooks = ['output'];
  await runNextCheck();
  expect(changes).toEqual([false, true]);
  host.hooks = [];
  await runNextCheck();
  expect(changes).toEqual([false, true]);
});

test.each([
  ['-P INPUT ACCEPT\n-P FORWARD DROP\n-P OUTPUT ACCEPT\n-A FORWARD -j DOCKER\n-A INPUT_OLD -j DROP\n', false],
  ['-P INPUT DROP\n', true],
  ['-P OUTPUT ACCEPT\n-A OUTPUT -j mine\n', true],
])('detects a firewall in the iptables-legacy rules %j: %s', async (legacy, isPresent) => {
  const { firewall, host } = setUp();
  host.legacy = legacy;
  await firewall.open();
  expect(firewall.isPresent).toBe(isPresent);
});

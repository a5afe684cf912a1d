import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { Firewall } from './firewall.ts';

function setUp() {
  const clock = new ManualClock();
  const machine = { hooks: ['forward'], legacy: '' };
  const run = async (command: readonly string[], input: string) => {
    const chains = machine.hooks.map((hook) => ({
      chain: { family: 'ip', table: 'filter', name: hook, hook, type: 'filter' },
    }));
    if (command.includes('chains')) return JSON.stringify({ nftables: chains });
    return input.includes('iptables-legacy -S') ? machine.legacy : '';
  };
  const told: boolean[] = [];
  const log = { warn: (facts: object) => expect.fail(JSON.stringify(facts)) };
  const firewall: Firewall = new Firewall({ run, clock, log, onChange: () => told.push(firewall.isThere) });
  const lookAgain = async () => {
    clock.advance(5_000);
    await new Promise(setImmediate);
  };
  return { firewall, lookAgain, machine, told };
}

test('a firewall is taken to be there until none is seen, and stays once it was seen', async () => {
  const { firewall, lookAgain, machine, told } = setUp();
  expect(firewall.isThere).toBe(true);
  await firewall.open();
  await lookAgain();
  expect(told).toEqual([false]);
  machine.hooks = ['output'];
  await lookAgain();
  expect(told).toEqual([false, true]);
  machine.hooks = [];
  await lookAgain();
  expect(told).toEqual([false, true]);
});

test.each([
  ['-P INPUT ACCEPT\n-P FORWARD DROP\n-P OUTPUT ACCEPT\n-A FORWARD -j DOCKER\n-A INPUT_OLD -j DROP\n', false],
  ['-P INPUT DROP\n', true],
  ['-P OUTPUT ACCEPT\n-A OUTPUT -j mine\n', true],
])('the iptables of old show %j: a firewall: %s', async (legacy, isThere) => {
  const { firewall, machine } = setUp();
  machine.legacy = legacy;
  await firewall.open();
  expect(firewall.isThere).toBe(isThere);
});

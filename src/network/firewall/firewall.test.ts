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

test('starts programs only after a transaction of another program, after a failure, or every two minutes', async () => {
  const clock = new ManualClock();
  const host = { transactions: 0, checks: 0, duringCheck: (): unknown => undefined };
  const run = async (command: readonly string[]) => {
    if (command.includes('-f')) host.transactions++;
    if (!command.includes('chains')) return '';
    host.checks++;
    host.duringCheck();
    return '{"nftables":[]}';
  };
  const checksWithin = async (seconds: number) => {
    host.checks = 0;
    for (let second = 0; second < seconds; second += 5) {
      clock.advance(5_000);
      await new Promise(setImmediate);
    }
    return host.checks;
  };
  const ignore = () => undefined;
  await new Firewall({
    run,
    clock,
    log: { warn: ignore },
    countTransactions: () => host.transactions,
    onChange: ignore,
  }).open();
  expect([await checksWithin(115), await checksWithin(5)]).toEqual([0, 1]);
  host.transactions++;
  expect([await checksWithin(5), await checksWithin(60)]).toEqual([1, 0]);
  host.transactions++;
  host.duringCheck = () => host.transactions++;
  expect(await checksWithin(15)).toBe(3);
  host.duringCheck = () => {
    throw new Error('the table is locked');
  };
  expect(await checksWithin(15)).toBe(3);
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

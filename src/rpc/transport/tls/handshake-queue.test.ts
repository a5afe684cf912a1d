import { expect, test } from 'vitest';
import { HandshakeTurns } from './handshake-queue.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));

test('handshakes begin some at a time, and one address does not hold up the next', async () => {
  const turns = new HandshakeTurns();
  const begun: string[] = [];
  const wait = (address: string, name: string) => turns.wait(address, () => begun.push(name) > 0);
  for (let at = 0; at < 6; at++) wait('a', `a${at}`);
  wait('b', 'b');
  expect(begun).toEqual([]);
  await turn();
  expect(begun).toEqual(['a0', 'b', 'a1', 'a2']);
  await turn();
  expect(begun.slice(4)).toEqual(['a3', 'a4', 'a5']);
});

test('who has gone meanwhile takes nobody the turn', async () => {
  const turns = new HandshakeTurns();
  const begun: number[] = [];
  for (let at = 0; at < 40; at++) turns.wait('a', () => at >= 30 && begun.push(at) > 0);
  await turn();
  expect(begun).toEqual([30, 31, 32, 33]);
});

import { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { Gate, HandshakeTurns, keyOf } from './connection-limiter.ts';

/** Four handshakes begin in a turn, which takes so long, ms. */
const TURN_MS = 4;

/** A fifth of what a manager has, for a fifth of 5,000 agents. */
const limits = { unknown: 800, unknownOfOne: 200 };

/** Agents that come back at once, as often as it takes, with the pauses of real ones. Gives how long all of them took, ms. */
async function comeBack(agents: number, addressOf: (agent: number) => string): Promise<number> {
  const clock = new ManualClock();
  const random = new SeededRandom(1);
  const gate = new Gate({ clock, limits, refuse: () => undefined });
  const turns = new HandshakeTurns();
  let port = 0;
  let inside = 0;
  const knock = (address: string, longestPauseMs: number): void => {
    const place = { remoteAddress: { value: address }, remotePort: { value: ++port } };
    const socket: Socket = Object.defineProperties(new Socket(), place);
    const key = keyOf(socket);
    let isIn = false;
    socket.once('close', () => {
      if (!isIn)
        clock.after(random.below(longestPauseMs), () => knock(address, Math.min(8_000, 2 * longestPauseMs + 100)));
    });
    gate.enter(socket);
    gate.noteWaits(key);
    turns.wait(address, () => {
      if (socket.destroyed) return false;
      gate.noteBegun(key);
      gate.leave(key);
      isIn = true;
      inside++;
      return true;
    });
  };
  for (let agent = 0; agent < agents; agent++) knock(addressOf(agent), 100);
  while (inside < agents) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(TURN_MS);
  }
  return clock.now();
}

test('agents that come back at once, more than there is room for, are in when the last handshake could be done', async () => {
  expect(await comeBack(1_000, (agent) => `10.0.${agent >> 8}.${agent & 255}`)).toBeLessThan(1_100);
});

test('those behind one address are in as soon as their pauses let them: nobody goes just before his turn', async () => {
  expect(await comeBack(1_000, () => '192.0.2.1')).toBeLessThan(10_000);
});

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

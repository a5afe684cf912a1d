import { EventEmitter } from 'node:events';
import { expect, test } from 'vitest';
import { Crowd } from './connection-limiter.ts';

class FakeConnection extends EventEmitter {
  isDestroyed = false;

  destroy(): void {
    this.isDestroyed = true;
    this.emit('close');
  }
}

function crowdOf(limit: number, count: number): { crowd: Crowd; connections: FakeConnection[] } {
  const crowd = new Crowd(limit);
  const connections = Array.from({ length: count }, () => new FakeConnection());
  for (const connection of connections) crowd.admit(connection);
  return { crowd, connections };
}

const survivors = (connections: readonly FakeConnection[]) =>
  connections.flatMap(({ isDestroyed }, at) => (isDestroyed ? [] : [at]));

test('the newcomer takes the place of the one that has been idle longest', () => {
  const { crowd, connections } = crowdOf(3, 5);
  expect(survivors(connections)).toEqual([2, 3, 4]);
  expect(crowd.size).toBe(3);
});

test('one with a request under way stays; free again, it waits as if it had just come', () => {
  const { crowd, connections } = crowdOf(3, 3);
  const [first, second, third] = connections as [FakeConnection, FakeConnection, FakeConnection];
  crowd.engage(first);
  crowd.engage(second);
  crowd.free(first);
  crowd.admit(new FakeConnection());
  expect(survivors(connections)).toEqual([0, 1]);
  crowd.admit(new FakeConnection());
  expect(survivors(connections)).toEqual([1]);
  expect(third.isDestroyed).toBe(true);
});

test('where all are at work the newcomer is closed', () => {
  const { crowd, connections } = crowdOf(2, 2);
  for (const connection of connections) crowd.engage(connection);
  const late = new FakeConnection();
  crowd.admit(late);
  expect(late.isDestroyed).toBe(true);
  expect(survivors(connections)).toEqual([0, 1]);
  expect(crowd.size).toBe(2);
});

test('one that went away makes room, and is not taken back by its last answer', () => {
  const { crowd, connections } = crowdOf(2, 2);
  const [first] = connections as [FakeConnection, FakeConnection];
  crowd.engage(first);
  first.destroy();
  crowd.free(first);
  crowd.admit(new FakeConnection());
  expect(crowd.size).toBe(2);
  expect(survivors(connections)).toEqual([1]);
});

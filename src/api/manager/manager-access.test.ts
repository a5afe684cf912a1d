import { describe, expect, test } from 'vitest';
import type { Outcome, Transaction } from '../../store/index.ts';
import type { ManagerPort, SwarmControl, SwarmMembership } from '../ports.ts';
import { commit, requireManager } from './manager-access.ts';

const swarm = (membership: SwarmMembership, manager?: Partial<ManagerPort>) =>
  ({ membership: () => membership, manager: () => manager }) as unknown as SwarmControl; // Stubs only the methods under test.

const address = { host: '192.0.2.1', port: 2377 };
const place = { listen: address, advertise: address };

describe('managerOf', () => {
  test.each<[SwarmMembership, string]>([
    [{ kind: 'inactive' }, 'Use "docker swarm init" or "docker swarm join"'],
    [{ kind: 'pending' }, 'Manager is being prepared'],
    [{ kind: 'locked' }, 'Swarm is encrypted'],
    [{ kind: 'error', error: 'x', certificatesExpired: true }, 'Swarm certificates have expired'],
    [{ kind: 'error', error: 'the disk is full' }, 'the disk is full'],
    [
      { kind: 'active', role: 'worker', nodeId: 'n' as never, nodeAddr: '', remoteManagers: [], addresses: place },
      "Worker nodes can't be used to view or modify cluster state",
    ],
  ])('reports membership %j as unavailable, with the reason', (membership, message) => {
    expect(() => requireManager(swarm(membership))).toThrow(
      expect.objectContaining({ kind: 'unavailable', message: expect.stringContaining(message) }),
    );
  });
});

describe('commit', () => {
  const emptyTransaction: Transaction = { preconditions: [], changes: [] };
  const signal = new AbortController().signal;
  const stubManager = (...outcomes: readonly Outcome[]) => {
    const remaining = [...outcomes];
    let attempts = 0;
    let isCurrent = false;
    const readBarrier = async () => {
      isCurrent = true;
    };
    const update = async (build: (view: never, now: number) => Transaction) => {
      attempts += 1;
      // The read barrier must come first, because the client may have seen newer state on another manager.
      expect(isCurrent).toBe(true);
      build(undefined as never, 0);
      return remaining.shift() ?? outcomes.at(-1);
    };
    return {
      control: swarm({ kind: 'inactive' }, { readBarrier, update } as Partial<ManagerPort>),
      attempts: () => attempts,
    };
  };
  const conflict = (kind: 'version' | 'revision'): Outcome => ({
    applied: false,
    index: 1,
    failed:
      kind === 'version' ? { kind, table: 'node', id: 'n', index: 1 } : { kind, table: 'node', id: 'n', revision: 1 },
  });

  test('retries after a write conflict', async () => {
    const { control, attempts } = stubManager(conflict('revision'), { applied: true, index: 2 });
    expect(await commit(control, signal, 'the node', () => emptyTransaction)).toEqual({ applied: true, index: 2 });
    expect(attempts()).toBe(2);
  });

  test('reports a stale version to the client', async () => {
    const { control } = stubManager(conflict('version'));
    await expect(commit(control, signal, 'the node', () => emptyTransaction)).rejects.toThrow(
      'rpc error: code = Unknown desc = update out of sequence',
    );
  });

  test('gives up after repeated write conflicts', async () => {
    const { control, attempts } = stubManager(conflict('revision'));
    await expect(commit(control, signal, 'the node', () => emptyTransaction)).rejects.toThrow(
      'the node was repeatedly modified by concurrent updates',
    );
    expect(attempts()).toBe(10);
  });
});

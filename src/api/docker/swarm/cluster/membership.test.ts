import { describe, expect, test } from 'vitest';
import type { Exchange } from '../../../http/exchange.ts';
import type { ApiPorts } from '../../../ports.ts';
import { acceptInit, leaveSwarm, parseAvailability } from './membership.ts';

/**
 * Runs `docker swarm leave` without force on a running manager whose role in the store is `role`. Returns whether the
 * node left.
 */
async function tryLeave(role: 'worker' | 'manager', managers = ['reachable']): Promise<boolean> {
  const nodes = managers.map((Reachability) => ({ Spec: { Role: role }, ManagerStatus: { Reachability } }));
  const store = { get: () => nodes[0], list: () => nodes };
  let hasLeft = false;
  const swarm = {
    membership: () => ({ kind: 'active', role: 'manager', nodeId: 'node1' }),
    manager: () => ({ view: () => store }),
    leave: async () => {
      hasLeft = true;
    },
  };
  const exchange = { query: new URLSearchParams(), signal: AbortSignal.timeout(5_000) };
  // Stubs only what leaveSwarm uses.
  await leaveSwarm({ swarm } as unknown as ApiPorts, exchange as unknown as Exchange);
  return hasLeft;
}

test('requires force for a manager to leave, unless it was just demoted', async () => {
  await expect(tryLeave('manager')).rejects.toThrow('You are attempting to leave the swarm on a node that is');
  expect(await tryLeave('worker')).toBe(true);
});

test.each([
  [['reachable'], 'as a manager. Removing the last manager erases all current state'],
  [['reachable', 'reachable'], 'as a manager. Removing this node leaves 1 managers out of 2.'],
  [['reachable', 'reachable', 'unreachable'], 'as a manager. Removing this node leaves 1 managers out of 3.'],
  [['reachable', 'reachable', 'reachable'], 'as a manager. To leave safely'],
])('explains the consequences of leaving when the managers are %j', async (managers, text) => {
  await expect(tryLeave('manager', managers)).rejects.toMatchObject({
    kind: 'unavailable',
    message: expect.stringContaining(text),
  });
});

test.each([2, 3])('advises a demotion to one of %i managers that wants to leave', async (count) => {
  const leaving = tryLeave('manager', new Array(count).fill('reachable'));
  await expect(leaving).rejects.toThrow('To leave safely, run `ruche node update --role worker`');
});

test('requires force for a manager that failed to start, because it may have the only copy of the state', async () => {
  const swarm = {
    membership: () => ({ kind: 'error', error: 'port taken', isManager: true }),
    manager: () => undefined,
  };
  // Stubs only what leaveSwarm uses.
  const leaving = leaveSwarm({ swarm } as unknown as ApiPorts, { query: new URLSearchParams() } as unknown as Exchange);
  await expect(leaving).rejects.toMatchObject({ code: 'leave-manager' });
});

describe('acceptInit', () => {
  test('merges the requested settings over the defaults', () => {
    const { Spec, Availability } = acceptInit({ Spec: { Orchestration: { TaskHistoryRetentionLimit: 2 } } }, 51);
    expect(Spec).toMatchObject({
      Name: 'default',
      Orchestration: { TaskHistoryRetentionLimit: 2 },
      Raft: { SnapshotInterval: 10_000, ElectionTick: 10 },
    });
    expect(Availability).toBe('active');
  });

  test.each([[{ DataPathPort: 80 }, 'Datapath port number is not in valid range (1024-49151) : 80']])(
    'rejects %j',
    (request, message) => {
      expect(() => acceptInit(request, 51)).toThrow(message);
    },
  );
});

test('parses availability case-insensitively and treats an empty value as active', () => {
  expect([parseAvailability(undefined), parseAvailability(''), parseAvailability('DRAIN')]).toEqual([
    'active',
    'active',
    'drain',
  ]);
  expect(() => parseAvailability('x')).toThrow('invalid Availability: "x"');
});

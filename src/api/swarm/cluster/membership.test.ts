import { describe, expect, test } from 'vitest';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiPorts } from '../../ports.ts';
import { acceptInit, availabilityOf, leaveSwarm } from './membership.ts';

/** Whether `docker swarm leave` without force is carried out on a node that manages still, and has this role by the cluster's state. */
async function leaves(role: 'worker' | 'manager', managers = ['reachable']): Promise<boolean> {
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
  // What leaving asks of both.
  await leaveSwarm({ swarm } as unknown as ApiPorts, exchange as unknown as Exchange);
  return hasLeft;
}

test('a manager leaves by force only, but for one that was demoted a moment ago', async () => {
  await expect(leaves('manager')).rejects.toThrow('You are attempting to leave the swarm on a node that is');
  expect(await leaves('worker')).toBe(true);
});

test.each([
  [['reachable'], 'as a manager. Removing the last manager erases all current state'],
  [['reachable', 'reachable'], 'as a manager. Removing this node leaves 1 managers out of 2.'],
  [['reachable', 'reachable', 'unreachable'], 'as a manager. Removing this node leaves 1 managers out of 3.'],
  [['reachable', 'reachable', 'reachable'], 'as a manager. The only way to restore'],
])('a manager that would leave hears what is lost by it: of %j', async (managers, text) => {
  await expect(leaves('manager', managers)).rejects.toMatchObject({
    kind: 'unavailable',
    message: expect.stringContaining(text),
  });
});

test('one that can not start may have the only state there is', async () => {
  const swarm = {
    membership: () => ({ kind: 'error', error: 'port taken', isManager: true }),
    manager: () => undefined,
  };
  // What the refusal asks of both.
  const leaving = leaveSwarm({ swarm } as unknown as ApiPorts, { query: new URLSearchParams() } as unknown as Exchange);
  await expect(leaving).rejects.toMatchObject({ code: 'leave-manager' });
});

describe('acceptInit', () => {
  test('lays what is given over the defaults', () => {
    const { Spec, Availability } = acceptInit({ Spec: { Orchestration: { TaskHistoryRetentionLimit: 2 } } }, 51);
    expect(Spec).toMatchObject({
      Name: 'default',
      Orchestration: { TaskHistoryRetentionLimit: 2 },
      Raft: { SnapshotInterval: 10_000, ElectionTick: 10 },
    });
    expect(Availability).toBe('active');
  });

  test.each([
    [{ DataPathPort: 80 }, 'Datapath port number is not in valid range (1024-49151) : 80'],
  ])('%j is refused', (request, message) => {
    expect(() => acceptInit(request, 51)).toThrow(message);
  });
});

test('an availability is read without case; the CLI sends an empty one', () => {
  expect([availabilityOf(undefined), availabilityOf(''), availabilityOf('DRAIN')]).toEqual([
    'active',
    'active',
    'drain',
  ]);
  expect(() => availabilityOf('x')).toThrow('invalid Availability: "x"');
});

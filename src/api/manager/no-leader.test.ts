import { expect, test } from 'vitest';
import type { ManagerProbe } from '../../model/index.ts';
import { describeNoLeader } from '../../status/no-leader.ts';
import { storeError } from '../../store/index.ts';
import { explainNoLeader } from './no-leader.ts';

type State = ManagerProbe['state'];

/** Returns the probes that node1 made of node2, node3 and so on. */
function probes(...states: readonly State[]): ManagerProbe[] {
  return states.map((state, index) => {
    const node = {
      Description: { Hostname: `node${index + 2}` },
      ManagerStatus: { Addr: `192.0.2.${index + 2}:2377` },
    };
    return { node: node as ManagerProbe['node'], state };
  });
}

test('names the unreachable managers in a no-leader error, and leaves other errors unchanged', async () => {
  const swarm = { manager: () => ({ probeManagers: async () => probes('unreachable') }) } as never;
  const { signal } = new AbortController();
  const noLeader = storeError('no-leader');
  expect(await explainNoLeader(swarm, noLeader, signal)).toMatchObject({
    code: 'no-leader',
    message: expect.stringContaining(
      `${noLeader.message} This node cannot reach these managers: node2 (192.0.2.2:2377).`,
    ),
  });
  expect(describeNoLeader(probes('unreachable'))).toMatch(/^The swarm does not have a leader/);
  const other = new Error('other');
  expect(await explainNoLeader(swarm, other, signal)).toBe(other);
});

test('says that only the link to the leader is lost, and names a manager that works', () => {
  const text = describeNoLeader(probes('unreachable', 'has-leader'));
  expect(text).toMatch(/^This manager has lost its link to the leader.*node2.*use one of these managers: node3/);
});

test.each<[readonly State[], boolean]>([
  [['unreachable'], true],
  [['no-leader'], false],
  [['unreachable', 'unreachable'], true],
  [['unreachable', 'no-leader'], false],
  [['unreachable', 'has-leader'], false],
  [['unreachable', 'unreachable', 'no-leader'], true],
  [['unreachable', 'unreachable', 'no-leader', 'no-leader'], false],
  [['unreachable', 'unreachable', 'unreachable', 'no-leader'], true],
  [['unreachable', 'unreachable', 'unreachable', 'has-leader'], false],
])('if the other managers are %j, it mentions a new cluster: %s', (states, expected) => {
  expect(describeNoLeader(probes(...states)).includes('force-new-cluster')).toBe(expected);
});

import { expect, test } from 'vitest';
import { testLab } from '../../../test/support/lab/plan.ts';
import type { Batch } from './batch.ts';
import { isLabNamespace } from './names.ts';
import { linkStateBatch, networkPlan, partitionBatch, removalPlan } from './network.ts';

const lab = testLab(1);
const formatBatch = ({ program, namespace, text }: Batch) => `${program} in ${namespace ?? 'the machine'}:\n${text}`;

test('creates namespaces, then links, and then configures each namespace', () => {
  const stages = networkPlan(lab).map((stage) => stage.filter(({ program }) => program === 'ip').map(formatBatch));
  expect(stages).toEqual([
    ['ip in the machine:\nnetns add ruche-lab3\nnetns add ruche-lab3-node1\nnetns add ruche-lab3-node2\n'],
    [
      `ip in the machine:
link add ruche-lab3 type veth peer name uplink netns ruche-lab3
link add host1 netns ruche-lab3 type veth peer name eth0 address 02:00:c6:12:03:0b netns ruche-lab3-node1
link add host2 netns ruche-lab3 type veth peer name eth0 address 02:00:c6:12:03:0c netns ruche-lab3-node2
address add 198.18.3.1/24 dev ruche-lab3
link set ruche-lab3 up
`,
    ],
    [
      `ip in ruche-lab3:
link add bridge0 type bridge
link set dev uplink master bridge0 up
link set dev host1 master bridge0 up
link set dev host2 master bridge0 up
link set dev bridge0 up
`,
      ...[1, 2].map(
        (hostNumber) => `ip in ruche-lab3-node${hostNumber}:
link set dev lo up
address add 198.18.3.${10 + hostNumber}/24 dev eth0
link set dev eth0 up
route add default via 198.18.3.1
`,
      ),
    ],
  ]);
});

test('replaces the previous partition atomically and empties the set when healed', () => {
  const [first, second] = lab.hosts;
  if (first === undefined || second === undefined) throw new Error('expected the lab to have two hosts');
  expect(formatBatch(partitionBatch(lab, [[first, second]]))).toBe(
    'nft in ruche-lab3:\nflush set bridge ruche_lab3 blocked_pairs\n' +
      'add element bridge ruche_lab3 blocked_pairs { 198.18.3.11 . 198.18.3.12 }\n',
  );
  expect(partitionBatch(lab, []).text).toBe('flush set bridge ruche_lab3 blocked_pairs\n');
  expect(formatBatch(linkStateBatch(lab, second, 'down'))).toBe('ip in ruche-lab3:\nlink set dev host2 down\n');
});

test('removes only the resources that exist and belong to this lab', () => {
  const nothing = removalPlan(lab, { namespaces: [], hasLink: false });
  expect(nothing.map(formatBatch)).toEqual([
    'nft in the machine:\nadd table ip ruche_lab3\ndelete table ip ruche_lab3\n',
  ]);
  const [, links] = removalPlan(lab, { namespaces: ['ruche-lab3'], hasLink: true });
  expect(links?.text).toBe('link delete ruche-lab3\nnetns delete ruche-lab3\n');
  const names = ['ruche-lab3', 'ruche-lab3-node1', 'ruche-lab30', 'ruche-lab30-node1', 'ruche'];
  expect(names.filter((name) => isLabNamespace(lab, name))).toEqual(['ruche-lab3', 'ruche-lab3-node1']);
});

import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { type ContainerId, NODE_ID_LABEL, TASK_ID_LABEL, type TaskId } from '../../model/index.ts';
import { ContainerIndex, type ContainerIndexOptions } from './container-index.ts';

const Config = { Labels: { [NODE_ID_LABEL]: 'node1', [TASK_ID_LABEL]: 't1' } };

test.for<[string[], string | undefined, string | undefined]>([
  [['web.1.t1', 'ruche-user-lookup'], 'web.1.t1', 'web.1.t1'],
  [['web.1.t1', 'builder'], undefined, 'web.1.t1'],
  [['builder'], undefined, undefined],
  [['renamed', 'builder'], 'renamed', 'renamed'],
])('finds the container of a task among %j, which all have its labels', ([names, knownId, expected]) => {
  const index = new ContainerIndex({ nodeId: 'node1' } as ContainerIndexOptions);
  const containers = names.map((name) => ({ Id: name, Name: `/${name}`, Config }) as unknown as ContainerInspect);
  index.replace(containers, () => knownId as ContainerId | undefined);
  expect(index.get('t1' as TaskId)?.Id).toBe(expected);
});

import { expect, test } from 'vitest';
import { nodeObject } from '../../../test/support/store/fixtures.ts';
import type { Node } from '../../model/index.ts';
import { Candidate, type Holding } from './candidate.ts';
import type { Request } from './request.ts';

const gpu = (Value: string) => ({ NamedResourceSpec: { Kind: 'gpu', Value } });
// Of what was asked for, only amounts count here.
const request = { asks: { nanoCpus: 0, memoryBytes: 0, hostPorts: [] as readonly string[] } } as Request;
const holding = (name: string): Holding => ({ request, active: false, generic: [gpu(name)] });

function nodeWith(...names: readonly string[]): Node {
  return { ...nodeObject(), Description: { Resources: { GenericResources: names.map(gpu) } } };
}

// Found by the simulator, seed 206.
test('a device that a node lost while a task had it is free for no other when that task ends', () => {
  const candidate = new Candidate(nodeWith('a', 'b'));
  const [first, second] = [holding('a'), holding('b')];
  candidate.take(first);
  candidate.take(second);
  candidate.describe(nodeWith('a'));
  expect(candidate.generic.free('gpu')).toBe(0);
  candidate.give(second);
  expect(candidate.generic.free('gpu')).toBe(0);
  candidate.give(first);
  expect(candidate.generic.choose('gpu', 1)).toEqual([gpu('a')]);
});

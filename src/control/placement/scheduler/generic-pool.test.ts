import { expect, test } from 'vitest';
import { nodeObject } from '../../../../test/support/store/fixtures.ts';
import type { Node } from '../../../model/index.ts';
import { Candidate, type Reservation } from './candidate.ts';
import type { Request } from './request.ts';

const gpu = (Value: string) => ({ NamedResourceSpec: { Kind: 'gpu', Value } });
// These tests need only the resource amounts of a request.
const request = { requirements: { nanoCpus: 0, memoryBytes: 0, hostPorts: [] as readonly string[] } } as Request;
const reservation = (name: string): Reservation => ({ request, active: false, generic: [gpu(name)] });

function nodeWith(...names: readonly string[]): Node {
  return { ...nodeObject(), Description: { Resources: { GenericResources: names.map(gpu) } } };
}

// Found by the simulator, seed 206.
test('does not free a device that the node lost while a task was using it', () => {
  const candidate = new Candidate(nodeWith('a', 'b'));
  const [first, second] = [reservation('a'), reservation('b')];
  candidate.reserve(first);
  candidate.reserve(second);
  candidate.updateNode(nodeWith('a'));
  expect(candidate.generic.free('gpu')).toBe(0);
  candidate.release(second);
  expect(candidate.generic.free('gpu')).toBe(0);
  candidate.release(first);
  expect(candidate.generic.choose('gpu', 1)).toEqual([gpu('a')]);
});

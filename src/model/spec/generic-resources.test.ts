import { expect, test } from 'vitest';
import { genericResourceEnv, parseGenericResources } from './generic-resources.ts';

const named = (Kind: string, Value: string) => ({ NamedResourceSpec: { Kind, Value } });
const discrete = (Kind: string, Value: number) => ({ DiscreteResourceSpec: { Kind, Value } });

test("parses named and discrete resources in Docker's syntax", () => {
  expect(parseGenericResources(['gpu=UUID1', 'gpu=UUID2', 'ssd=4'])).toEqual([
    named('gpu', 'UUID1'),
    named('gpu', 'UUID2'),
    discrete('ssd', 4),
  ]);
  expect(parseGenericResources([])).toEqual([]);
});

test.each([['gpu'], ['=1'], ['gpu='], ['gpu=a,b'], ['gpu=a', 'gpu=1'], ['gpu=1', 'gpu=2']])(
  'rejects %j %j',
  (...texts) => {
    expect(parseGenericResources(texts)).toBeUndefined();
  },
);

test('sets one environment variable per resource kind', () => {
  expect(genericResourceEnv([named('gpu', 'UUID1'), named('gpu', 'UUID2'), discrete('ssd', 3)])).toEqual([
    'DOCKER_RESOURCE_GPU=UUID1,UUID2',
    'DOCKER_RESOURCE_SSD=3',
  ]);
});

import { expect, test } from 'vitest';
import { compareResponses } from './responses.ts';

const site = { Service: 'shop_web', Name: 'default', Address: 'shop.test/' };
const responses = (Status: number | undefined) => (Status === undefined ? [] : [{ ...site, Status }]);

test.each([
  [200, 200, 0, 0],
  [200, 401, 0, 0],
  [404, 404, 0, 0],
  [500, 200, 0, 0],
  [200, 404, 1, 0],
  [200, 500, 1, 0],
  [200, undefined, 1, 0],
  [500, 500, 0, 1],
])('the status %s followed by %s gives %i regressions and %i warnings', (before, after, ...counts) => {
  const { regressions, stillBroken } = compareResponses(responses(before), responses(after));
  expect([regressions.length, stillBroken.length]).toEqual(counts);
});

test('repeating a change does not turn its failure into a warning', () => {
  const regressionsOf = (after: number) => compareResponses(responses(500), responses(after), true).regressions;
  expect([regressionsOf(500), regressionsOf(200)]).toEqual([[expect.stringContaining('still fails')], []]);
});

import { expect, test } from 'vitest';
import { routeRisks } from './upgrade-risks.ts';

function services(count: number, labelsOf: (index: number) => Record<string, string>) {
  return Array.from({ length: count }, (_, index) => ({
    Labels: {
      'com.docker.stack.namespace': 'shop',
      'ruche.http.host': `site${index}.example.com`,
      'ruche.http.port': '80',
      ...labelsOf(index),
    },
  }));
}

test('names a stack whose password files can exceed the limit on hashes', () => {
  const withOwnFile = (index: number) => ({ 'ruche.http.basic-auth': `secret:users${index}` });
  expect(routeRisks(services(5, withOwnFile))).toEqual([]);
  expect(routeRisks(services(50, () => withOwnFile(0)))).toEqual([]);
  expect(routeRisks(services(6, withOwnFile))).toEqual([expect.stringContaining('the stack shop')]);
});

test('warns if all stacks together can take too long to load', () => {
  const inOwnStack = (index: number) => ({ 'com.docker.stack.namespace': `site${index}` });
  expect(routeRisks(services(2_900, inOwnStack))).toEqual([]);
  expect(routeRisks(services(3_200, inOwnStack))).toEqual([expect.stringContaining('to load')]);
});

import { expect, test } from 'vitest';
import type { Plan } from '../stacks.ts';
import { changedServices } from './stacks.ts';

test('a plan shows a wait that passes through an unchanged service', () => {
  const Changes = [
    { Name: 'db', Action: 'update', WaitsFor: [] },
    { Name: 'migrate', Action: 'none', WaitsFor: ['db'] },
    { Name: 'web', Action: 'update', WaitsFor: ['migrate'] },
    { Name: 'proxy', Action: 'update', WaitsFor: ['web'] },
  ];
  expect(changedServices({ Changes } as unknown as Plan).map(({ WaitsFor }) => WaitsFor)).toEqual([
    [],
    ['db'],
    ['web'],
  ]);
});

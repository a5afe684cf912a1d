import { expect, test } from 'vitest';
import { findViolation } from './validate.ts';

const port = {
  type: 'object',
  required: ['number'],
  properties: { number: { type: 'integer', description: 'a port' } },
};
const schema = { type: 'object', properties: { ports: { type: 'array', items: port, maxItems: 2 } } };

test.each([{}, { ports: [{ number: 80 }] }, { unknown: 1 }])('accepts %j', (value) => {
  expect(findViolation(schema, value)).toBeUndefined();
});

test.each([
  [null, '', 'must be {"type":"object"}'],
  [{ ports: [{ number: 80 }, {}] }, '.ports[1].number', 'is missing'],
  [{ ports: [{ number: '80' }] }, '.ports[0].number', 'must be a port'],
  [{ ports: Array(3).fill({ number: 80 }) }, '.ports', 'must be {"type":"array","maxItems":2}'],
])('reports the path of the first violation in %j', (value, at, problem) => {
  expect(findViolation(schema, value)).toEqual({ at, problem });
});

import { globSync, readFileSync } from 'node:fs';
import { expect, expectTypeOf, test } from 'vitest';
import type { V1Rule } from '../../src/api/access/rule-context.ts';
import type { Exchange } from '../../src/api/http/exchange.ts';
import { flag } from '../../src/api/http/query.ts';
import { json, list } from '../../src/api/http/response.ts';
import type { Handlers } from '../../src/api/v1/handlers.ts';
import { fetchApi } from '../../src/client/index.ts';
import { type ClusterStatus, type UserInfo, v1 } from '../../src/contract/index.ts';

// The type check runs most of these tests. It fails if a line below `@ts-expect-error` compiles.

test('a wrong response body does not compile', () => {
  const handlers: Handlers[] = [
    { 'GET /login': () => json({ Sso: true }) },
    // @ts-expect-error: The field has another type.
    { 'GET /login': () => json({ Sso: 'yes' }) },
    // @ts-expect-error: A field is missing.
    { 'GET /login': async () => json({}) },
    // @ts-expect-error: The items are not users.
    { 'GET /users': () => list(['alice'], (Name) => ({ Name })) },
    // @ts-expect-error: The response is a stream.
    { 'GET /feed': () => json({ Type: 'reset' }) },
  ];
  expectTypeOf(handlers).not.toExtend<Required<Handlers>[]>();
});

test('a wrong response schema does not compile in a client or in an access filter', () => {
  expectTypeOf(() => fetchApi('socket', v1('GET /status'))).returns.resolves.toEqualTypeOf<ClusterStatus>();
  // @ts-expect-error: The client expects the response of another endpoint.
  void (() => fetchApi<UserInfo>('socket', v1('GET /status')));
  const rule = () => (user: UserInfo) => user;
  rule satisfies V1Rule<'GET /users'>;
  // @ts-expect-error: So does the filter.
  rule satisfies V1Rule<'GET /status'>;
});

test('a path that does not exist does not compile', () => {
  expect(v1('GET /stacks/{name}', { name: 'a/b?' }).path).toBe('/ruche/v1/stacks/a%2Fb%3F');
  // @ts-expect-error: The path is misspelled.
  v1('GET /stack/{name}', { name: 'shop' });
  // @ts-expect-error: The path does not have this method.
  v1('DELETE /status');
  // @ts-expect-error: The parameter is missing.
  v1('GET /stacks/{name}');
  // @ts-expect-error: A handler needs an operation.
  ({ 'GET /stack': () => json([]) }) satisfies Handlers;
});

test('a misspelled request field does not compile', () => {
  const move = { Service: 'db', Node: 'node2' };
  expect(v1('POST /volume-operations/move', { body: { ...move, DryRun: true } }).body).toHaveProperty('DryRun');
  // @ts-expect-error: The field is in a literal.
  v1('POST /volume-operations/move', { body: { ...move, Dryrun: true } });
  const body = { ...move, Dryrun: true };
  // @ts-expect-error: The field is in a variable.
  v1('POST /volume-operations/move', { body });
  const nested = { Name: 'alice', Grants: [{ Role: 'viewer', Stak: 'shop' }] } as const;
  // @ts-expect-error: The field is nested.
  v1('POST /users', { body: nested });
  // @ts-expect-error: The body is missing.
  v1('POST /volume-operations/move', {});
  // @ts-expect-error: The field is in the query.
  v1('DELETE /stacks/{name}', { name: 'shop', query: { plan: 'a', dryRun: true } });
  // @ts-expect-error: The handler reads the field.
  ({ 'POST /session/password': (_exchange, { Pasword }) => json({ Pasword }) }) satisfies Handlers;
});

test('a query repeats lists, keeps false and zero, and omits undefined', () => {
  const query = { service: ['a', 'b&c'], follow: false, tail: 0, grep: undefined };
  expect(v1('GET /logs', { query }).path).toBe('/ruche/v1/logs?service=a&service=b%26c&follow=false&tail=0');
});

test('a handler that reads a query parameter outside its contract does not compile', () => {
  const readsPlan = ({ queryParams }: Exchange<'plan'>) => json({ Sso: flag(queryParams, 'plan') });
  const handlers: Handlers[] = [
    // @ts-expect-error: The endpoint has no parameters.
    { 'GET /login': ({ queryParams }) => json({ Sso: queryParams.get('sso') !== null }) },
    // @ts-expect-error: The name is misspelled.
    { 'GET /logs': ({ queryParams }) => Promise.reject(flag(queryParams, 'folow')) },
    { 'GET /logs': ({ queryParams }) => Promise.reject(flag(queryParams, 'follow')) },
    // @ts-expect-error: A helper reads the parameter of another endpoint.
    { 'GET /login': (exchange) => readsPlan(exchange) },
  ];
  expectTypeOf(handlers).not.toExtend<Required<Handlers>[]>();
});

test('handlers read their query through queryParams, which the compiler checks', () => {
  const wholeQuery = /\b(exchange|target)\.query\b|[{,] query\b[\w, ]*\}(: Exchange| = exchange|(, \w+)?\) =>)/;
  const files = globSync('src/api/v1/**/*.ts').filter((file) => !file.endsWith('.test.ts'));
  expect(files.filter((file) => wholeQuery.test(readFileSync(file, 'utf8')))).toEqual([]);
});

import { Command } from 'commander';
import { expect, test, vi } from 'vitest';
import { responseError } from '../../../client/index.ts';
import { everydayCliError } from '../../everyday/errors.ts';
import { messageWithSuggestion, serviceArguments } from './service-names.ts';

const notFound = (message: string) => responseError({ status: 404, message });
const named = (argument: string) => ({ argument, resolved: argument });
const listServices = async () => ['shop_web', 'shop_cobweb', 'blog_web', 'shop_db'];

test.each([
  notFound('service web not found'),
  notFound('any other wording'),
  everydayCliError('target-unknown', { name: 'web' }),
])('suggests the services of stacks after: $message', async (error) => {
  expect(await messageWithSuggestion(error, [named('web')], {}, listServices)).toBe(
    `${error.message}\nThe name of a service includes its stack. Did you mean blog_web, shop_web?`,
  );
});

test('suggests the service of a project that was deployed under another name', async () => {
  const requested = [{ argument: 'db', resolved: 'checkout_db' }];
  expect(await messageWithSuggestion(notFound('no'), requested, {}, listServices)).toContain('Did you mean shop_db?');
});

test('keeps the message if no service matches, or if the lookup fails', async () => {
  expect(await messageWithSuggestion(notFound('service api not found'), [named('api')], {}, listServices)).toBe(
    'service api not found',
  );
  const fail = () => Promise.reject(new Error('no leader'));
  expect(await messageWithSuggestion(notFound('service web not found'), [named('web')], {}, fail)).toBe(
    'service web not found',
  );
});

test('makes no request for other errors', async () => {
  const list = vi.fn(listServices);
  expect(await messageWithSuggestion(notFound('node web not found'), [], {}, list)).toBe('node web not found');
  expect(await messageWithSuggestion(responseError({ status: 403, message: 'no' }), [named('web')], {}, list)).toBe(
    'no',
  );
  expect(list).not.toHaveBeenCalled();
});

test('suggests nothing if the service exists, so that something else is missing', async () => {
  expect(await messageWithSuggestion(notFound('no node'), [named('web')], {}, async () => ['web', 'shop_web'])).toBe(
    'no node',
  );
});

test.each([
  ['logs <services...>', ['web', 'db'], ['web', 'db']],
  ['move [service] [node]', ['db.1', 'node2'], ['db']],
  ['history [service]', [], []],
  ['deploy [service...]', ['web'], []],
])('finds the services in the arguments of: %s', (usage, words, expected) => {
  expect(serviceArguments(new Command().command(usage).parse(words, { from: 'user' }))).toEqual(expected.map(named));
});

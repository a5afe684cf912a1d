import { expect, test, vi } from 'vitest';
import { responseError } from '../client/index.ts';
import { cliError } from './errors.ts';
import { messageWithSuggestion } from './service-names.ts';

const notFound = (message: string) => responseError({ status: 404, message });
const listServices = async () => ['shop_web', 'shop_cobweb', 'blog_web', 'shop_db'];

test.each([
  notFound('service web not found'),
  notFound('service web not found, and no node has logs of it'),
  notFound('there is no service "web", and the history has no matching entries of an earlier one'),
  cliError('target-unknown', { name: 'web' }),
])('suggests the services of stacks after: $message', async (error) => {
  expect(await messageWithSuggestion(error, {}, listServices)).toBe(
    `${error.message}\nThe name of a service includes its stack. Did you mean blog_web, shop_web?`,
  );
});

test('keeps the message if no service matches, or if the lookup fails', async () => {
  expect(await messageWithSuggestion(notFound('service api not found'), {}, listServices)).toBe(
    'service api not found',
  );
  const fail = () => Promise.reject(new Error('no leader'));
  expect(await messageWithSuggestion(notFound('service web not found'), {}, fail)).toBe('service web not found');
});

test('makes no request for other errors', async () => {
  const list = vi.fn(listServices);
  expect(await messageWithSuggestion(notFound('node web not found'), {}, list)).toBe('node web not found');
  expect(list).not.toHaveBeenCalled();
});

import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, startAccessApi } from '../../../../test/support/access.ts';
import { destinationsSchema } from '../../../contract/index.ts';
import { findViolation, maskUrl } from '../../../model/index.ts';

const PATH = '/ruche/v1/destinations';

let api: AccessApi;
let send: (method: string, path: string, body?: object) => ReturnType<AccessApi['send']>;
beforeAll(async () => {
  api = await startAccessApi(undefined, {
    sendNotification: async ({ format }) => {
      if (format !== 'slack') throw new Error('it is broken');
    },
  });
  const admin = await api.user('root', { Role: 'admin' });
  send = (...request) => api.send(admin, ...request);
});
afterAll(() => api.stop());

test('no response or audit record has the secret parts of a URL', async () => {
  const URL = 'https://user:confidential@hooks.slack.com/confidential?key=confidential';
  const responses = [
    await send('POST', PATH, { Name: 'ops', URL }),
    await send('POST', PATH, { Name: 'ops', URL }),
    await send('POST', PATH, { Name: URL, URL }),
    await send('POST', PATH, { Name: 'bad', URL: 'ftp://confidential' }),
    await send('POST', `${PATH}/ops/test`, {}),
    await send('POST', PATH, { Name: 'ops', URL, Format: 'ntfy', Replace: true }),
    await send('POST', `${PATH}/ops/test`, {}),
    await send('GET', PATH),
    await send('DELETE', `${PATH}/ops`),
    await send('DELETE', `${PATH}/ops`),
  ];
  expect(responses.map(({ status }) => status)).toEqual([200, 409, 400, 400, 200, 200, 409, 200, 200, 404]);
  expect(responses[0]?.body).toMatchObject({ Format: 'slack', MaskedURL: 'https://hooks.slack.com/***' });
  expect(findViolation(destinationsSchema, responses[7]?.body)).toBeUndefined();
  const audit = await send('GET', '/ruche/v1/audit');
  expect(audit.raw).toContain('https://hooks.slack.com/***');
  for (const { raw } of [...responses, audit]) expect(raw).not.toContain('confidential');
});

test('a URL without a path is masked too', () => {
  expect(maskUrl(new URL('https://confidential.hooks.example.com'))).toBe('https://***.hooks.example.com');
});

test.each([
  { IntervalSeconds: 60 },
  { Format: 'heartbeat', Stacks: ['shop'] },
  { Format: 'heartbeat', ClusterName: 'production' },
  { Format: 'heartbeat', IntervalSeconds: 1 },
  { ClusterName: '@everyone' },
  { ClusterName: 'a\r\nX-Actions: b' },
  { Stack: 'shop' },
  { URL: 'https://a.example.com/1\nhttps://b.example.com/2' },
])('rejects %j', async (fields) => {
  expect((await send('POST', PATH, { Name: 'x', URL: 'https://example.com/a', ...fields })).status).toBe(400);
});

import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, startAccessApi } from '../../../../test/support/access.ts';

let api: AccessApi;
const isOldVersion = false;
beforeAll(async () => {
  api = await startAccessApi(undefined, {
    usage: {
      queryUsage: async (_node, { maxAge, stepMs }) => ({
        points: [maxAge, 0].map((age) => ({ age, values: [1, 2] })),
        latest: [],
        ...(stepMs !== undefined && !isOldVersion && { stepMs }),
      }),
    },
  });
});
afterAll(() => api.stop());

const read = (window: number) => api.root('GET', `/ruche/v1/services/shop_web/usage?window=${window}`);

test.each([
  [3_600, 10],
  [86_400, 300],
  [604_800, 1_800],
])('a window of %i s has a sample every %i s', async (window, step) => {
  const { StepSeconds, Samples } = await read(window);
  expect(StepSeconds).toBe(step);
  expect(Date.parse(Samples[1].Time) - Date.parse(Samples[0].Time)).toBe((window - step) * 1_000);
});

test.each(['services/shop_web/usage?window=604801', 'tasks/shop_web.1/usage?window=3601'])('rejects %s', (path) =>
  expect(api.root('GET', `/ruche/v1/${path}`)).rejects.toThrow(),
);

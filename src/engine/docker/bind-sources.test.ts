import { expect, test } from 'vitest';
import { withBindSources } from './bind-sources.ts';

const resolve = async (source: string) => (source === '/old' ? '/new' : source);

test('replaces the source in both mount syntaxes, with keys in any case', async () => {
  const body = (source: string) => ({
    Image: 'x',
    hostconfig: {
      binds: [`${source}:/old:ro`, 'data:/data'],
      Mounts: [{ type: 'bind', source, Target: '/old' }],
    },
  });
  expect(await withBindSources(body('/old'), resolve)).toEqual(body('/new'));
});

test.each([
  null,
  { HostConfig: null },
  { HostConfig: { Binds: ['/old', '/other:/old', 7] } },
  { HostConfig: { Binds: '/old:/x', Mounts: [{ Type: 'volume', Source: '/old' }, { Type: 'bind' }, null] } },
])('returns %j unchanged', async (body) => {
  expect(await withBindSources(body, resolve)).toBe(body);
});

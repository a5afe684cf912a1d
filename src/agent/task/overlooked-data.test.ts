import { expect, test } from 'vitest';
import { refuseOverlookedData } from './overlooked-data.ts';

const [HOME, OLD_PATH] = ['/var/lib/postgresql', '/var/lib/postgresql/data'];

/** Starts an official image with a volume at `Target`, which has the data of some versions by their directories. */
function start(major: 15 | 18, Target: string, data: Record<string, string>, Labels = {}) {
  const [volume, directory] = major === 15 ? [OLD_PATH, OLD_PATH] : [HOME, `${HOME}/18/docker`];
  const image = { Env: [`PG_MAJOR=${major}`, `PGDATA=${directory}`], Cmd: ['postgres'], volumes: [volume] };
  const spec = {
    Labels,
    TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target } as const] } },
  };
  const found = Object.entries(data).map(
    ([path, version]) => ({ path, server: { name: 'PostgreSQL', version } }) as const,
  );
  return refuseOverlookedData(spec, image, async () => found, new AbortController().signal);
}

test.each([
  ['an empty volume', 18, HOME, {}],
  ['its own data', 15, OLD_PATH, { '.': '15' }],
  ['its own data beside older data', 18, HOME, { '.': '15', '18/docker': '18' }],
] as const)('PostgreSQL starts with %s', async (_what, major, target, data) => {
  await expect(start(major, target, data)).resolves.toBeUndefined();
});

test.each([
  ['the data from before an upgrade', 18, { '.': '15' }],
  ['the data of a later version', 15, { '18/docker': '18' }],
  ["data that its image's volume hides", 15, { data: '15' }],
] as const)('PostgreSQL does not start empty beside %s', async (_what, major, data) => {
  await expect(start(major, HOME, data)).rejects.toThrow(`PostgreSQL ${major} would start empty`);
});

/** Starts PostgreSQL 18 in a service whose labels still describe version 15, as after its tag has moved. */
function startWithoutPlan(volumes: Record<string, string>, filled: string) {
  const image = { Env: ['PG_MAJOR=18', `PGDATA=${HOME}/18/docker`], Cmd: ['postgres'], volumes: [HOME] };
  const Labels = { 'ruche.database.server': 'PostgreSQL 15', 'ruche.database.directory': OLD_PATH };
  const Mounts = Object.entries(volumes).map(([Source, Target]) => ({ Type: 'volume', Source, Target }) as const);
  const data = [{ path: '.', server: { name: 'PostgreSQL', version: '15' } }] as const;
  return refuseOverlookedData(
    { Labels, TaskTemplate: { ContainerSpec: { Mounts } } },
    image,
    async ({ volume }) => (volume.Name === filled ? data : []),
    new AbortController().signal,
  );
}

test('PostgreSQL does not start empty outside the volume of its earlier image', async () => {
  await expect(startWithoutPlan({ old: OLD_PATH }, 'old')).rejects.toThrow(`${OLD_PATH} has the data of PostgreSQL 15`);
});

test('PostgreSQL starts empty in a volume that was added for it', async () => {
  await expect(startWithoutPlan({ old: OLD_PATH, fresh: HOME }, 'old')).resolves.toBeUndefined();
});

test('a copy of a database in an unrelated volume does not count', async () => {
  await expect(startWithoutPlan({ old: OLD_PATH, copies: '/copies' }, 'copies')).resolves.toBeUndefined();
});

test.each(['self-upgrading', 'off'])(
  'with ruche.database set to %s, PostgreSQL starts beside older data',
  async (value) => {
    await expect(start(18, HOME, { '.': '15' }, { 'ruche.database': value })).resolves.toBeUndefined();
  },
);

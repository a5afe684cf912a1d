import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { directoryVolumeName } from '../../../compose/index.ts';
import { everydayCliError } from '../../everyday/errors.ts';
import { createProgram } from '../../program.ts';
import { localProject, requireStack } from './project.ts';
import { messageWithSuggestion } from './service-names.ts';

const SHOP = `name: shop\nservices: {web: {image: "web:\${UNSET_TAG:?}"}, db: {image: db, profiles: [data]}}
volumes: {data: , media: {external: true}, logs: {name: "\${COMPOSE_PROJECT_NAME}-logs"}}`;

/** Works in a subdirectory of a directory with these files. */
function enter(files: Readonly<Record<string, string>>): void {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-project-'));
  mkdirSync(join(directory, 'src'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  vi.spyOn(process, 'cwd').mockReturnValue(join(directory, 'src'));
  onTestFinished(() => {
    vi.restoreAllMocks();
    rmSync(directory, { recursive: true });
  });
}

/** Returns what the action of a command gets: its arguments, its options and the command. */
async function parametersOf(line: string): Promise<unknown[]> {
  const program = createProgram();
  const action = vi.fn();
  program.hook('preAction', (_program, command) => void command.action(action));
  await program.parseAsync(line.split(' '), { from: 'user' });
  return action.mock.calls.flat();
}

const argumentsOf = async (line: string) => (await parametersOf(line)).slice(0, -2).flat().join(' ');

test.each([
  ['logs -f web db', 'shop_web shop_db'],
  ['logs shop_web blog_web website', 'shop_web blog_web website'],
  ['exec db.1 ping web', 'shop_db.1 ping web'],
  ['scale web=3', 'shop_web=3'],
  ['volume move db web', 'shop_db web'],
  ['restart --stack blog web blog_db', 'blog_web blog_db'],
  ['history --stack blog web', 'web'],
  ['deploy web', 'web'],
  ['volume rm db', 'db'],
  ['volume rm data media logs blog_data /srv/data', 'shop_data media shop-logs blog_data /srv/data'],
  ['volume export data data', 'shop_data data'],
  ['volume export ./uploads/ ./uploads', `${directoryVolumeName('shop', 'uploads')} ./uploads`],
  ['volume import data file --stack shop', 'shop_data file'],
  ['volume import data file --stack blog', 'data file'],
  ['volume snapshot ls data', 'shop_data'],
  ['volume restore db', 'shop_db'],
  ['backup now db', 'shop_db'],
  ['logs data', 'data'],
])('in a project, "%s" is about: %s', async (line, expected) => {
  enter({ 'compose.yaml': SHOP });
  expect(await argumentsOf(line)).toBe(expected);
});

test.each([
  ['what-if --scale web=3 --lose web', { scale: ['shop_web=3'], lose: ['web'] }],
  ['volume restore db --volume data', { volume: ['shop_data'] }],
  ['volume restore blog_data --as data', { as: 'shop_data' }],
])('in a project, the options of "%s" accept short names', async (line, expected) => {
  enter({ 'compose.yaml': SHOP });
  expect((await parametersOf(line)).at(-2)).toMatchObject(expected);
});

test('finds the name in .env, and the services of included files', async () => {
  enter({
    'compose.yaml': 'include: [db.yaml]',
    'db.yaml': 'services: {db: {image: db}}',
    '.env': 'COMPOSE_PROJECT_NAME=staging',
  });
  expect([await requireStack(undefined), await argumentsOf('exec db')]).toEqual(['staging', 'staging_db']);
});

test('without a project, names stay as they are, and a stack must be named', async () => {
  enter({});
  expect(await argumentsOf('logs web')).toBe('web');
  await expect(requireStack(undefined)).rejects.toThrow('name a stack');
});

test('a broken file selects no stack, but full names work with a warning', async () => {
  enter({ 'compose.yaml': 'services: [' });
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  expect(await argumentsOf('logs shop_web')).toBe('shop_web');
  expect(write).toHaveBeenCalledWith(expect.stringContaining('compose.yaml'));
  await expect(requireStack(undefined)).rejects.toThrow('cannot be read');
});

test.each([{ 'compose.yaml': SHOP }, {}])(
  '-p before a command names the project, with or without its files',
  async (files) => {
    enter(files);
    vi.stubEnv('COMPOSE_PROJECT_NAME', 'other');
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await argumentsOf('-p staging logs -p web')).toBe('staging_web');
    expect(await requireStack(undefined)).toBe('staging');
  },
);

test('a project owns the volumes that its deployment would create, and no others', async () => {
  enter({ 'compose.yaml': SHOP });
  const project = await localProject();
  const own = ['shop_data', 'shop-logs', 'shop_db.var-lib-db', directoryVolumeName('shop', 'uploads')];
  const others = ['media', 'shop_media', 'shop_v2_data', 'blog_data'];
  expect([...own, ...others].filter((name) => project?.ownsVolume(name))).toEqual(own);
});

test('says how to deploy a missing service that has a profile', async () => {
  enter({ 'compose.yaml': SHOP });
  const messageFor = (argument: string) => {
    const requested = [{ argument, resolved: `shop_${argument}` }];
    return messageWithSuggestion(everydayCliError('target-unknown', { name: argument }), requested, {}, async () => []);
  };
  expect(await messageFor('db')).toContain('ruche deploy --profile data db');
  expect(await messageFor('web')).not.toContain('profile');
});

import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { Command } from 'commander';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { DEFAULT_RETENTION } from '../model/index.ts';
import { registerRegistry } from './applications/registry.ts';
import { registerRepository } from './backups/volume/repository.ts';

/** Serves a socket that records the bodies of requests and responds to each with `result`. */
async function setUp(result: object) {
  const bodies: unknown[] = [];
  const server = createServer(async (request, response) => {
    if (request.method === 'POST') bodies.push(await json(request));
    response.setHeader('content-type', 'application/json').end(JSON.stringify(result));
  });
  const directory = await mkdtemp(join(tmpdir(), 'ruche-secret-files-'));
  const socket = join(directory, 'api.sock');
  await once(server.listen(socket), 'listening');
  onTestFinished(async () => {
    vi.restoreAllMocks();
    server.close().closeAllConnections();
    await rm(directory, { recursive: true });
  });
  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const program = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  registerRegistry(program);
  registerRepository(program.command('backup'));
  const file = async (name: string, content: string) => {
    await writeFile(join(directory, name), content);
    return join(directory, name);
  };
  const run = (...args: string[]) => program.parseAsync([...args, '--socket', socket], { from: 'user' });
  return { bodies, file, run };
}

describe('registry login --password-file', () => {
  const LOGIN = ['registry', 'login', 'registry.test', '-u', 'robot'];
  const stored = { Registry: 'registry.test', Username: 'robot' };

  test.each([
    ['token\n', 'token'],
    ['token\r\n', 'token'],
    [' two words ', ' two words '],
    ['{\n"key": "value"\n}\n', '{\n"key": "value"\n}'],
  ])('sends the content %j without its final newline', async (content, Password) => {
    const { bodies, file, run } = await setUp(stored);
    await run(...LOGIN, '--password-file', await file('password', content));
    expect(bodies).toEqual([{ ...stored, Password, Verify: true }]);
  });

  test('names a missing file and stores nothing', async () => {
    const { bodies, run } = await setUp(stored);
    await expect(run(...LOGIN, '--password-file', '/no/password')).rejects.toThrow('/no/password');
    expect(bodies).toEqual([]);
  });

  test('cannot be combined with --password-stdin', async () => {
    const { run } = await setUp(stored);
    await expect(run(...LOGIN, '--password-file', '-', '--password-stdin')).rejects.toThrow('cannot be used with');
  });
});

describe('backup repository set --ca-file', () => {
  const Location = 's3:https://s3.test/backups';
  const SET = ['backup', 'repository', 'set', Location];
  const stored = { Location, Retention: DEFAULT_RETENTION };

  test('sends all certificates of the file with the credentials for S3', async () => {
    const { bodies, file, run } = await setUp(stored);
    const pem = (body: string) => `-----BEGIN CERTIFICATE-----\n${body}\n-----END CERTIFICATE-----`;
    const CACert = `${pem('first')}\n${pem('second')}`;
    const keys = ['--access-key-id', 'ruche', '--secret-key-file', await file('secret', 'key\n')];
    await run(...SET, ...keys, '--ca-file', await file('ca.pem', `${CACert}\n`));
    expect(bodies).toEqual([{ Location, S3: { AccessKeyID: 'ruche', SecretAccessKey: 'key', CACert }, Retention: {} }]);
  });

  test.each([
    [['--ca-file', import.meta.filename], 'need both --access-key-id and --secret-key-file'],
    [['--ca-file', '-', '--password-file', '-'], 'only one option can read the standard input'],
    [['--ca-file', '/no/ca.pem', '--access-key-id', 'ruche', '--secret-key-file', import.meta.filename], '/no/ca.pem'],
  ])('rejects options that it cannot apply (%#)', async (options, message) => {
    const { bodies, run } = await setUp(stored);
    await expect(run(...SET, ...options)).rejects.toThrow(message);
    expect(bodies).toEqual([]);
  });
});

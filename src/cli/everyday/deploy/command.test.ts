import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { expect, onTestFinished, test, vi } from 'vitest';
import { registerDeploy } from './command.ts';

async function deploy(...flags: string[]): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-deploy-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const file = join(directory, 'compose.yaml');
  await writeFile(join(directory, 'token'), 'hunter2');
  await writeFile(
    file,
    'services:\n  web: {image: nginx, ports: ["80:80"], expose: [1], secrets: [token]}\nsecrets: {token: {file: token}}',
  );
  const program = new Command();
  registerDeploy(program);
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    await program.parseAsync(['deploy', '-f', file, '--name', 'shop', ...flags], { from: 'user' });
    return write.mock.calls.map(([output]) => output).join('');
  } finally {
    write.mockRestore();
  }
}

test('the offline mode prints the services, the other objects and the notes', async () => {
  const output = await deploy('--offline');
  expect(output).toMatch(/shop_web +replicated \(1\) +nginx:latest +\*:80->80\/tcp/);
  expect(output).toMatch(/secret +shop_token +from a file/);
  expect(output).toContain('compose.yaml:2: services.web.expose: This key only informs');
});

test('the JSON has the specs, but not the content of a secret', async () => {
  const { services, secrets } = JSON.parse(await deploy('--offline', '--json'));
  expect(services[0].spec.Name).toBe('shop_web');
  expect(Object.keys(secrets[0]).sort()).toEqual(['file', 'kind', 'name', 'origin', 'spec']);
});

test('rejects a timeout that is not a duration', async () => {
  await expect(deploy('--timeout', 'soon')).rejects.toThrow('invalid --timeout');
});

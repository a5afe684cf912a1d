import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { withRegistryAuth } from './registry-auth.ts';

const HELPER = `#!/bin/sh
case "$(cat)" in
  ecr.example) echo '{"Username": "AWS", "Secret": "token"}' ;;
  broken.example) echo 'the keychain is locked'; exit 1 ;;
  *) echo 'credentials not found in native keychain'; exit 1 ;;
esac`;

async function loginsFor(config: object, ...images: string[]) {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-auth-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  await writeFile(join(directory, 'config.json'), JSON.stringify(config));
  await writeFile(join(directory, 'docker-credential-test'), HELPER, { mode: 0o755 });
  const request = { Services: images.map((Image) => ({ Spec: { TaskTemplate: { ContainerSpec: { Image } } } })) };
  const env = { DOCKER_CONFIG: directory, PATH: `${directory}:${process.env.PATH}` };
  const { Services = [] } = await withRegistryAuth(request, env);
  return Services.map(({ RegistryAuth }) => RegistryAuth && JSON.parse(Buffer.from(RegistryAuth, 'base64').toString()));
}

test('sends each login only to its own registry', async () => {
  const auths = { 'https://index.docker.io/v1/': { auth: btoa('hub:a:b') }, 'ghcr.io': { identitytoken: 'T' } };
  expect(await loginsFor({ auths }, 'me/app', 'ghcr.io/me/app', 'ghcr.io:444/app')).toEqual([
    { username: 'hub', password: 'a:b', serveraddress: 'https://index.docker.io/v1/' },
    { identitytoken: 'T', serveraddress: 'ghcr.io' },
    undefined,
  ]);
});

test('asks a credential helper, and reports its failure', async () => {
  expect(await loginsFor({ credsStore: 'test' }, 'ecr.example/app', 'postgres')).toEqual([
    { username: 'AWS', password: 'token', serveraddress: 'ecr.example' },
    undefined,
  ]);
  const config = { credHelpers: { 'broken.example': 'test' } };
  await expect(loginsFor(config, 'broken.example/app')).rejects.toThrow('the keychain is locked');
});

import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join, resolve } from 'node:path';
import { SIGNATURE_NAMESPACE } from '../../src/provision/signature.ts';
import { template } from '../../tools/package/archives.ts';
import { succeed } from './command.ts';

const VERSION = '1.0.0';

/** Serves the real installer and a signed archive, whose files are links to this checkout's build and Node.js. It creates `directory`. */
export async function startClientSite(directory: string) {
  const path = (name: string) => join(directory, name);
  mkdirSync(directory);
  symlinkSync(process.execPath, path('node'));
  symlinkSync(resolve('dist/ruche.mjs'), path('ruche.mjs'));
  await succeed('tar', ['-czf', path('archive'), '-C', directory, 'node', 'ruche.mjs']);
  await succeed('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', path('key')]);

  const name = `ruche-client_${VERSION}_linux_${process.arch === 'x64' ? 'amd64' : 'arm64'}.tar.gz`;
  const archive = readFileSync(path('archive'));
  const sums = `${hash('sha256', archive)}  ${name}\n`;
  const sign = ['-q', '-Y', 'sign', '-f', path('key'), '-n', SIGNATURE_NAMESPACE];
  const files = new Map<string | undefined, string | Buffer>([
    [`/${VERSION}/${name}`, archive],
    [`/${VERSION}/SHA256SUMS`, sums],
    [`/${VERSION}/SHA256SUMS.sig`, `${await succeed('ssh-keygen', sign, { input: sums })}\n`],
  ]);

  const server = createServer(({ url }, response) =>
    response.writeHead(files.has(url) ? 200 : 404).end(files.get(url)),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const KEY = readFileSync(path('key.pub'), 'utf8').trim();
  const installer = template('install-client.sh', { VERSION, URL: url, KEY });
  files.set(`/${VERSION}/install.sh`, installer);
  const variables = {
    RUCHE_RELEASE_URL: url,
    RUCHE_CLIENT_VERSION: VERSION,
    RUCHE_INSTALLER_SHA256: hash('sha256', installer),
  };
  return { variables, stop: () => void server.close().closeAllConnections() };
}

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { serveJson } from '../../../test/support/json-server.ts';
import { createProgram } from '../program.ts';

const directory = await mkdtemp(join(tmpdir(), 'ruche-input-'));
afterAll(() => rm(directory, { recursive: true }));

async function expectRefusal(line: string, file: string, message: string): Promise<void> {
  const methods: unknown[] = [];
  const socket = await serveJson(({ method }) => {
    methods.push(method);
    return {};
  });
  const words = [...line.replace('FILE', file).split(' '), '--socket', socket];
  await expect(createProgram().parseAsync(words, { from: 'user' })).rejects.toThrow(message);
  expect(methods).not.toContain('POST');
}

const textCommands = [
  'registry login registry.test -u robot --password-file FILE',
  'sso enable --issuer https://id.test --client-id ruche --client-secret-file FILE',
  'endpoint enable --cert FILE --key /dev/null',
  'endpoint enable --cert /dev/null --key FILE',
  'backup repository set /backups --password-file FILE',
  'ingress enable --acme-ca FILE',
  'ingress enable --error-page FILE',
  'ingress enable --acme-eab-id id --acme-eab-key-file FILE',
  'ingress enable --dns-provider hetzner --dns-credentials FILE',
  'join 192.0.2.1 --token-file FILE',
];

describe.each([
  ...textCommands,
  'secret rotate password FILE',
  'env import --stack shop FILE',
  'image upload FILE',
  'node add root@192.0.2.1 --packages /packages --packages-key FILE',
])('ruche %s', (line) => {
  test.each([
    ['is missing', '/no/file', 'the file /no/file does not exist; check the path'],
    ['is a directory', '/', 'the file / is a directory; specify a file'],
  ])('explains that the file %s, and changes nothing', (_problem, file, message) => expectRefusal(line, file, message));
});

test.each(textCommands)('ruche %s refuses a file in a Windows code page, and names the line', async (line) => {
  const file = join(directory, 'windows.txt');
  await writeFile(file, Buffer.from('one\r\n\xe9t\xe9\r\n', 'latin1'));
  await expectRefusal(line, file, `line 2 of the file ${file} is not UTF-8`);
});

test.each([...textCommands, 'secret create key FILE', 'config rotate page FILE', 'env import --stack shop FILE'])(
  'ruche %s stops reading an endless file',
  (line) => expectRefusal(line, '/dev/zero', 'the file /dev/zero is too large'),
);

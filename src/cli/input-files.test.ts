import { describe, expect, test } from 'vitest';
import { serveJson } from '../../test/support/json-server.ts';
import { createProgram } from './program.ts';

describe.each([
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
  'secret rotate password FILE',
  'env import --stack shop FILE',
  'image upload FILE',
  'node add root@192.0.2.1 --packages /packages --packages-key FILE',
])('ruche %s', (line) => {
  test.each([
    ['is missing', '/no/file', 'the file /no/file does not exist; check the path'],
    ['is a directory', '/', 'the file / is a directory; specify a file'],
  ])('explains that the file %s, and changes nothing', async (_problem, file, message) => {
    const methods: unknown[] = [];
    const socket = await serveJson(({ method }) => {
      methods.push(method);
      return {};
    });
    const words = [...line.replace('FILE', file).split(' '), '--socket', socket];
    await expect(createProgram().parseAsync(words, { from: 'user' })).rejects.toThrow(message);
    expect(methods).not.toContain('POST');
  });
});

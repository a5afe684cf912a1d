import { expect, test } from 'vitest';
import { userNamespaceHint } from './user-namespace.ts';

test.each([
  'chown: /data: Invalid argument',
  "chown: changing ownership of '/config': Invalid argument",
  'tar: a: Cannot change ownership to uid 1516583083, gid 1516583083: Invalid argument',
  'su-exec: setgroups(1516583083): Invalid argument',
  "rm: cannot remove '/app/a': Value too large for defined data type",
  'touch: /app/a: Value too large for data type',
])('%s gets the hint about large IDs', (line) => {
  expect(userNamespaceHint([line])).toContain('IDs of 3000000000 or more');
});

test("Python's error gets the hint about raw sockets only if it is from a socket", () => {
  const error = 'PermissionError: [Errno 1] Operation not permitted';
  expect(userNamespaceHint(['    _socket.socket.__init__(self, family, type)', error])).toContain('NET_RAW');
  expect(userNamespaceHint(['    os.kill(1, 9)', error])).not.toContain('NET_RAW');
});

test('an unrelated invalid argument gets no hint', () => {
  expect(userNamespaceHint(['running chown', 'bind: Invalid argument'])).toBeUndefined();
});

test.each(["chmod: changing permissions of '/dev/null': Operation not permitted", 'Error: setsockopt EPERM'])(
  '%s, which has no known cause, gets the way out',
  (line) => {
    expect(userNamespaceHint([line])).toContain('userns_mode: host');
  },
);

import { expect, test } from 'vitest';
import { type UserNamespaceHost, userNamespaceObstacle } from './user-namespaces.ts';

const TMPFS = 0x0102_1994;
const debian12: UserNamespaceHost = {
  kernel: '6.1.0-18-amd64',
  maxNamespaces: 7_000,
  ownIdMap: '         0          0 4294967295\n',
  fileSystem: 0xef53,
};

test.each([{}, { kernel: '5.19.0' }, { kernel: '6.12-rc1', fileSystem: TMPFS }])(
  'a host with %o has user namespaces',
  (change) => {
    expect(userNamespaceObstacle({ ...debian12, ...change })).toBeUndefined();
  },
);

test.each([
  [{ kernel: '5.15.0-91-generic' }, 'Linux 5.15.0 is older than 5.19'],
  [{ ownIdMap: '' }, 'CONFIG_USER_NS'],
  [{ maxNamespaces: 0 }, 'user.max_user_namespaces'],
  [{ ownIdMap: '0 100000 65536\n' }, 'the daemon itself'],
  [{ fileSystem: TMPFS }, 'the state directory'],
])('a host with %o says why it has none', (change, reason) => {
  expect(userNamespaceObstacle({ ...debian12, ...change })).toContain(reason);
});

import { expect, test } from 'vitest';
import { startFailure } from './start.ts';

const prefix = 'runc create failed: unable to start container process: ';

test.each([
  ['nosuch', 'exec: "nosuch": executable file not found in $PATH', 127, 'container-command-not-runnable'],
  ['/no/such', 'exec: "/no/such": stat /no/such: no such file or directory', 127, 'container-command-not-runnable'],
  ['/etc/passwd', 'exec: "/etc/passwd": permission denied', 126, 'container-command-not-runnable'],
  ['/etc', 'exec: "/etc": is a directory', 126, 'container-command-not-runnable'],
  [
    'sh',
    'error mounting "/gone" to rootfs at "/data": stat /gone: no such file or directory',
    128,
    'container-start-failed',
  ],
])('maps a failed start of %s (%s) to exit code %i', (command, reason, exitCode, code) => {
  const failure = startFailure(`${prefix}${reason}`, command);
  expect(failure).toMatchObject({ exitCode, error: { code } });
  expect(failure.error.message).toBe(
    `failed to create shim task: OCI runtime create failed: ${prefix}${reason}: unknown`,
  );
});

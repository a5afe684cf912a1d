import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type CommandResult, run, succeed } from '../command.ts';

/**
 * Runs `npm run release`, which adds `packages` to `DIRECTORY/site`. The first call creates the keys, in `DIRECTORY/gnupg` and
 * `DIRECTORY/release-key`.
 */
export async function publishRelease(
  directory: string,
  packages: string,
  url = 'https://downloads.example.com',
): Promise<CommandResult> {
  const [home, sshKey] = [join(directory, 'gnupg'), join(directory, 'release-key')];
  const options = { env: { GNUPGHOME: home } };
  const key = 'release@example.org';
  try {
    if (!existsSync(sshKey)) {
      await mkdir(home, { mode: 0o700 });
      await succeed('gpg', ['--batch', '--passphrase', '', '--quick-generate-key', key, 'ed25519', 'sign'], options);
      await succeed('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', "it's a comment", '-f', sshKey]);
    }
    const folders = ['--packages', packages, '--output', join(directory, 'site')];
    const args = ['tools/release.ts', '--url', url, '--key', key, '--ssh-key', sshKey, ...folders];
    return await run(process.execPath, args, options);
  } finally {
    await run('gpgconf', ['--kill', 'gpg-agent'], options);
  }
}

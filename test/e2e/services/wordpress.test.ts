import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { commandsOn } from '../../support/backups.ts';
import { succeed } from '../../support/command.ts';
import { trackFiles, writeProjectFile } from '../../support/compose/project-directory.ts';
import { importWordpressImages, wordpressProject } from '../../support/compose/wordpress.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';

const SITE = 'https://blog.test';

test(
  'WordPress is installed over HTTPS, and keeps a post and an upload through an update',
  requiresMariadb,
  async () => {
    const root = mkdtempSync(join(tmpdir(), 'ruche-e2e-wordpress-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    const swarm = await LabSwarm.up(`wordpress-${process.pid}`, { managers: 1, workers: 0, heartbeat: 'long' });
    onTestFinished(() => swarm.down());
    const { ruche } = commandsOn(() => swarm.socketOf('node1'));
    await importWordpressImages(swarm.socketOf('node1'));
    await ruche('ingress enable');

    async function deploy(release: 1 | 2): Promise<void> {
      const project = join(root, 'blog');
      for (const [path, content] of Object.entries(wordpressProject(release))) writeProjectFile(project, path, content);
      await trackFiles(project);
      await ruche(`deploy -f ${project}/compose.yaml`);
    }
    await deploy(1);

    const authority = writeProjectFile(root, 'ca.pem', await ruche('ingress ca'));
    const address = labHostAddress(swarm.lab, { name: 'node1' });
    const options = `-sS --fail-with-body --noproxy * --cacert ${authority} --resolve blog.test:443:${address} -b ${root}/cookies -c ${root}/cookies`;
    const curl = (url: string, ...args: string[]) => succeed('curl', [...options.split(' '), ...args, url]);
    const form =
      'weblog_title=Blog&user_name=alice&admin_password=horse&admin_password2=horse&admin_email=alice@blog.test';
    expect(await curl(`${SITE}/wp-admin/install.php?step=2`, '-d', form)).toContain('Success!');
    await curl(`${SITE}/wp-login.php`, '-d', 'log=alice&pwd=horse');
    const nonce = await curl(`${SITE}/wp-admin/admin-ajax.php?action=rest-nonce`);
    const create = async (kind: string, ...args: string[]) =>
      JSON.parse(await curl(`${SITE}/index.php?rest_route=/wp/v2/${kind}&_wpnonce=${nonce}`, ...args));
    const content = randomBytes(100_000).toString('hex');
    const file = writeProjectFile(root, 'upload.txt', content);
    const post = await create('posts', '-d', 'title=News&content=Written+before+the+update&status=publish');
    const upload = await create('media', '-F', `file=@${file}`);
    expect(upload.source_url).toContain(`${SITE}/wp-content/uploads/`);

    await deploy(2);
    const page = await curl(post.link, '--include');
    for (const text of ['x-nginx: 2', 'x-wordpress: 2', 'Written before the update']) expect(page).toContain(text);
    expect(await curl(upload.source_url)).toBe(content);
    expect(await curl((await create('media', '-F', `file=@${file}`)).source_url)).toBe(content);
  },
);

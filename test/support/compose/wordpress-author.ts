// A person who writes to the site of `wordpressProject` over HTTPS, and remembers what it has acknowledged.
import { hash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { run, succeed, waitFor } from '../command.ts';
import { OPERATION_TIMEOUT_MS } from '../timing.ts';
import { writeProjectFile } from './project-directory.ts';

export const SITE = 'https://blog.test';
const WRITE_INTERVAL_MS = 1_000;
/** A write to a server that has failed must not hold up the next one for long. */
const WRITE_TIMEOUT_SECONDS = 10;
const ACCOUNT =
  'weblog_title=Blog&user_name=alice&admin_password=horse&admin_password2=horse&admin_email=alice@blog.test';

/** An acknowledged upload or post. Its title is unique, and the times are in milliseconds since the epoch. */
export interface Write {
  readonly title: string;
  readonly sentAt: number;
  readonly acknowledgedAt: number;
}

/** Returns the only line of the upload with a title. It fills several blocks. */
export function uploadContent(title: string): string {
  return hash('sha256', title).repeat(200);
}

export class WordpressAuthor {
  readonly writes: Write[] = [];
  readonly #directory: string;
  readonly #authority: string;
  readonly #address: () => string;
  #nonce = '';

  /**
   * @param directory Holds the author's cookies and files.
   * @param authority The certificate of the site's CA, as PEM.
   * @param address Returns the address of the proxy for the next request.
   */
  constructor(directory: string, authority: string, address: () => string) {
    this.#directory = directory;
    this.#authority = writeProjectFile(directory, 'ca.pem', authority);
    this.#address = address;
  }

  /** Runs curl with the author's session, and throws if a request fails. */
  curl(...args: string[]): Promise<string> {
    return succeed('curl', [...this.#options(), ...args]);
  }

  /** Waits for the database, installs WordPress, and logs in. */
  async install(): Promise<void> {
    const installer = `${SITE}/wp-admin/install.php`;
    const isReady = async () => (await run('curl', [...this.#options(), installer])).status === 0;
    await waitFor('WordPress offers its installer', isReady, OPERATION_TIMEOUT_MS);
    const page = await this.curl(`${installer}?step=2`, '-d', ACCOUNT);
    if (!page.includes('Success!')) throw new Error(`the installation has failed: ${page}`);
    await this.curl(`${SITE}/wp-login.php`, '-c', `${this.#directory}/cookies`, '-d', 'log=alice&pwd=horse');
    this.#nonce = await this.curl(`${SITE}/wp-admin/admin-ajax.php?action=rest-nonce`);
  }

  /** Uploads a file and publishes a post with a link to it, again and again. A failed write is not repeated. */
  async keepWriting(signal: AbortSignal): Promise<void> {
    for (let n = 1; !signal.aborted; n++) {
      const title = `upload${n}`;
      const file = writeProjectFile(this.#directory, 'upload', uploadContent(title));
      const upload = await this.#create('media', title, `file=@${file};filename=${title}.txt`);
      if (upload !== undefined) await this.#create('posts', `post${n}`, 'status=publish', `content=${upload}`);
      await delay(WRITE_INTERVAL_MS);
    }
  }

  /** Waits until the site has acknowledged a post that was sent after a time. */
  postAfter(time: number): Promise<Write> {
    const find = async () => this.writes.find(({ title, sentAt }) => title.startsWith('post') && sentAt > time);
    return waitFor('WordPress accepts a post', find, OPERATION_TIMEOUT_MS);
  }

  /** Returns the body of each URL. Each must be one line, and that of a failed request is empty. */
  async download(urls: readonly string[]): Promise<string[]> {
    const { stdout } = await run('curl', [...this.#options(), '--write-out', '\n', ...urls]);
    return stdout.split('\n').slice(0, -1);
  }

  /** Returns the URL of the new object, or `undefined` if the site has not acknowledged it. */
  async #create(kind: 'media' | 'posts', title: string, ...fields: string[]): Promise<string | undefined> {
    const url = `${SITE}/index.php?rest_route=/wp/v2/${kind}&_wpnonce=${this.#nonce}`;
    const form = [`title=${title}`, ...fields].flatMap((field) => ['--form', field]);
    const sentAt = Date.now();
    const request = [...this.#options(), '--max-time', String(WRITE_TIMEOUT_SECONDS), ...form, url];
    const { status, stdout } = await run('curl', request);
    // Without its tables, WordPress can respond with a redirect or with a page.
    if (status !== 0 || !stdout.startsWith('{"id":')) return undefined;
    this.writes.push({ title, sentAt, acknowledgedAt: Date.now() });
    return JSON.parse(stdout).guid.rendered;
  }

  #options(): string[] {
    const connection = `--noproxy * --cacert ${this.#authority} --resolve blog.test:443:${this.#address()}`;
    return `-sS --fail -b ${this.#directory}/cookies ${connection}`.split(' ');
  }
}

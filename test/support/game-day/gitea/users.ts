import { hash, randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { DEFAULT_ROUTE_WAIT_MS } from '../../../../src/model/index.ts';
import { waitFor } from '../../command.ts';
import { SiteClient } from '../site-client.ts';
import type { AcknowledgedRow } from '../verdicts.ts';
import { type Forge, RECOVERY_TIMEOUT_MS } from './forge.ts';
import type { Attachment } from './verdicts.ts';

const ISSUES = '/api/v1/repos/team/project/issues';
const INTERVAL_MS = 1_000;
/** A request may wait at the proxy during a release. */
const REQUEST_TIMEOUT_MS = DEFAULT_ROUTE_WAIT_MS + 10_000;
const FILE_BYTES = { small: 10_000, large: 1_000_000 };
const LARGE_FILE_INTERVAL = 50;
/** An outage is over when this many visits in a row have succeeded. */
const STEADY_VISITS = 4;

/** Each visit opens an issue and attaches a file. The visits overlap, so that an outage does not lower their rate. */
export class Users extends SiteClient {
  readonly issues: AcknowledgedRow[] = [];
  readonly attachments: Attachment[] = [];
  /** Each visit resolves to whether it has succeeded. */
  readonly #visits: Promise<boolean>[] = [];
  readonly #address: string;
  readonly #authorization: string;

  private constructor(address: string, ca: string, token: string) {
    super('git.example.com', ca, REQUEST_TIMEOUT_MS);
    this.#address = address;
    this.#authorization = `token ${token}`;
  }

  /** Creates an account and a repository. */
  static async signUp(forge: Forge): Promise<Users> {
    const users = new Users(
      forge.floatingAddress,
      await forge.rucheOk(['ingress', 'ca']),
      await forge.createUser('team'),
    );
    await users.#post('/api/v1/user/repos', Response.json({ name: 'project' }));
    return users;
  }

  /** Visits the site until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#visits.push(this.#visit(this.#visits.length));
      await delay(INTERVAL_MS);
    }
    await Promise.all(this.#visits);
  }

  async #visit(count: number): Promise<boolean> {
    const title = `issue-${count}`;
    const issue = await this.attempt(() =>
      this.#post<{ id: number; number: number }>(ISSUES, Response.json({ title })),
    );
    if (issue === undefined) return false;
    this.issues.push({ id: issue.id, item: title, acknowledgedAt: Date.now() });

    const name = `file-${count}.zip`;
    const content = randomBytes(count % LARGE_FILE_INTERVAL === 0 ? FILE_BYTES.large : FILE_BYTES.small);
    const form = new FormData();
    form.set('attachment', new File([content], name));
    const upload = () =>
      this.#post<{ id: number; uuid: string }>(`${ISSUES}/${issue.number}/assets`, new Response(form));
    const stored = await this.attempt(upload);
    if (stored === undefined) return false;
    const digest = hash('sha256', content);
    this.attachments.push({ id: stored.id, item: name, uuid: stored.uuid, digest, acknowledgedAt: Date.now() });
    return true;
  }

  /** `content` supplies the encoded body and its type. */
  async #post<T>(path: string, content: Response): Promise<T> {
    const headers = { ...Object.fromEntries(content.headers), authorization: this.#authorization };
    return await this.requestJson<T>(this.#address, 'POST', path, { headers, body: await content.bytes() });
  }

  /** Waits until several visits in a row succeed, all of which start after this call. */
  async waitUntilServed(): Promise<void> {
    const first = this.#visits.length;
    const isSteady = async () => {
      const latest = this.#visits.slice(first).slice(-STEADY_VISITS);
      const results = await Promise.race([Promise.all(latest), delay(STEADY_VISITS * INTERVAL_MS, [])]);
      return results.filter(Boolean).length === STEADY_VISITS;
    };
    await waitFor('Gitea serves its users', isSteady, RECOVERY_TIMEOUT_MS);
  }

  async servedVersion(): Promise<number> {
    return await this.requestJson<number>(this.#address, 'GET', '/assets/version.txt');
  }

  /** Returns the SHA-256 digest of an attachment as Gitea serves it. */
  async download({ uuid }: Attachment): Promise<string> {
    return hash('sha256', await this.request(this.#address, 'GET', `/attachments/${uuid}`));
  }
}

import { hash } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { ifExists } from '../os/index.ts';
import { clientError } from './errors.ts';

/** It marks the contexts that a later login may replace. */
const DESCRIPTION = 'Created by ruche login';

/** The docker context that holds the certificate of a login. It is written in the docker CLI's own format. */
export class LoginContext {
  readonly name: string;
  readonly #host: string;
  readonly #metaFile: string;
  readonly #tlsDirectory: string;

  /**
   * @param host The endpoint as a `tcp://` address.
   * @throws If the name is invalid, or belongs to a context that no login has created.
   */
  constructor(name: string, host: string, env = process.env) {
    if (name === 'default' || !/^[a-zA-Z0-9][\w.+-]+$/.test(name)) throw clientError('context-name-invalid', { name });
    const contexts = join(env.DOCKER_CONFIG || join(homedir(), '.docker'), 'contexts');
    this.name = name;
    this.#host = host;
    this.#metaFile = join(contexts, 'meta', hash('sha256', name), 'meta.json');
    this.#tlsDirectory = join(contexts, 'tls', hash('sha256', name), 'docker');
    if (ifExists(() => readFileSync(this.#metaFile, 'utf8'))?.includes(DESCRIPTION) === false)
      throw clientError('context-name-taken', { name });
  }

  /** Returns the CA that an earlier login has trusted, in PEM format. */
  trustedCa(): string | undefined {
    return ifExists(() => readFileSync(join(this.#tlsDirectory, 'ca.pem'), 'utf8'));
  }

  /** Creates or replaces the context. Without a CA, the docker CLI trusts those of the system. */
  save(files: { readonly ca: string | undefined; readonly cert: string; readonly key: string }): void {
    rmSync(this.#tlsDirectory, { recursive: true, force: true });
    mkdirSync(this.#tlsDirectory, { recursive: true, mode: 0o700 });
    for (const [name, pem] of Object.entries(files))
      if (pem !== undefined) writeFileSync(join(this.#tlsDirectory, `${name}.pem`), pem, { mode: 0o600 });
    mkdirSync(dirname(this.#metaFile), { recursive: true });
    const Endpoints = { docker: { Host: this.#host, SkipTLSVerify: false } };
    writeFileSync(
      this.#metaFile,
      JSON.stringify({ Name: this.name, Metadata: { Description: DESCRIPTION }, Endpoints }),
    );
  }
}

import { hash } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { COMMAND } from '../contract/index.ts';
import { ifExists } from '../os/index.ts';
import { clientError } from './errors.ts';

/** It marks the contexts that a later login may replace. */
const DESCRIPTION = `Created by ${COMMAND.login}`;

/** The file `meta.json` of a docker context. The docker CLI keeps additional fields of `Metadata`. */
export interface ContextMetadata {
  readonly Metadata?: {
    readonly Description?: string;
    /** The `tcp://` addresses of the cluster, separated by spaces. The first one is the address of the login. */
    readonly RucheManagers?: string;
  };
  readonly Endpoints?: { readonly docker?: { readonly Host?: string; readonly SkipTLSVerify?: boolean } };
}

/**
 * Returns the addresses that a context remembers, starting with that of its login, or `undefined` if no login has created
 * it. If the user has pointed the context to another address, the list no longer applies.
 */
export function rememberedHosts({ Metadata, Endpoints }: ContextMetadata): string[] | undefined {
  const host = Endpoints?.docker?.Host;
  if (Metadata?.Description !== DESCRIPTION || host === undefined) return undefined;
  const hosts = Metadata.RucheManagers?.split(' ') ?? [];
  return hosts.includes(host) ? hosts : [host];
}

/** The docker context that holds the certificate of a login. It is written in the docker CLI's own format. */
export class LoginContext {
  readonly name: string;
  readonly #host: string;
  readonly #metaFile: string;
  readonly #tlsDirectory: string;

  /**
   * @param host The address of the login, as a `tcp://` URL.
   * @throws If the name is invalid, or belongs to a context that no login has created.
   */
  constructor(name: string, host: string, env: Readonly<Record<string, string | undefined>> = process.env) {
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

  /**
   * Creates or replaces the context. Without a CA, the docker CLI trusts those of the system.
   *
   * @param managers The other addresses of the cluster.
   */
  save(
    files: { readonly ca: string | undefined; readonly cert: string; readonly key: string },
    managers: readonly URL[] = [],
  ): void {
    rmSync(this.#tlsDirectory, { recursive: true, force: true });
    mkdirSync(this.#tlsDirectory, { recursive: true, mode: 0o700 });
    for (const [name, pem] of Object.entries(files))
      if (pem !== undefined) writeFileSync(join(this.#tlsDirectory, `${name}.pem`), pem, { mode: 0o600 });
    mkdirSync(dirname(this.#metaFile), { recursive: true });
    this.#write(this.#metadataFor(this.#host, managers));
  }

  /**
   * Stores the addresses of the cluster. It changes nothing if the context has been removed, or has been replaced by a
   * login to another address.
   *
   * @param working The address that the docker CLI should use from now on.
   * @returns Whether the docker CLI's address has changed.
   */
  remember(managers: readonly URL[], working: URL | undefined): boolean {
    const text = ifExists(() => readFileSync(this.#metaFile, 'utf8'));
    const stored: ContextMetadata = text === undefined ? {} : JSON.parse(text);
    const storedHost = stored.Endpoints?.docker?.Host;
    if (storedHost === undefined || rememberedHosts(stored)?.[0] !== this.#host) return false;
    const host = working?.href ?? storedHost;
    const { Metadata, Endpoints } = this.#metadataFor(host, managers);
    if (host === storedHost && Metadata.RucheManagers === stored.Metadata?.RucheManagers) return false;
    this.#write({
      ...stored,
      Metadata: { ...stored.Metadata, ...Metadata },
      Endpoints: { ...stored.Endpoints, ...Endpoints },
    });
    return host !== storedHost;
  }

  #metadataFor(host: string, managers: readonly URL[]) {
    const others = [host, ...managers.map(({ href }) => href)].sort();
    const RucheManagers = [...new Set([this.#host, ...others])].join(' ');
    return {
      Name: this.name,
      Metadata: { Description: DESCRIPTION, RucheManagers },
      Endpoints: { docker: { Host: host, SkipTLSVerify: false } },
    };
  }

  /** Other commands may read the file at any time, so it is replaced in one step. */
  #write(metadata: ContextMetadata): void {
    const temporary = `${this.#metaFile}.${process.pid}`;
    try {
      writeFileSync(temporary, JSON.stringify(metadata));
      renameSync(temporary, this.#metaFile);
    } finally {
      rmSync(temporary, { force: true });
    }
  }
}

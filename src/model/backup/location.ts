/** Where a restic repository is. `text` is the location in restic's syntax. */
export type BackupLocation =
  | { readonly kind: 's3' | 'rest' | 'directory'; readonly text: string }
  | {
      readonly kind: 'sftp';
      readonly text: string;
      readonly user: string;
      readonly host: string;
      readonly port: number;
    };

const SSH_PORT = 22;
const HOST = String.raw`[a-zA-Z0-9][a-zA-Z0-9.-]*|\[[0-9a-fA-F:]+\]`;
const USER = '[a-zA-Z0-9_][a-zA-Z0-9_.-]*';
const PATH = '[a-zA-Z0-9_./+=-]+';

const S3 = new RegExp(String.raw`^s3:(?:https?://)?(?:${HOST})(?::\d{1,5})?/[a-zA-Z0-9]${PATH}$`);
const REST = new RegExp(String.raw`^rest:https?://(?:${HOST})(?::\d{1,5})?(?:/|/${PATH})?$`);
const SFTP_URL = new RegExp(String.raw`^sftp://(${USER})@(${HOST})(?::(\d{1,5}))?/${PATH}$`);
const SFTP = new RegExp(`^sftp:(${USER})@(${HOST}):${PATH}$`);
const DIRECTORY = new RegExp(`^/${PATH}$`);

/**
 * Parses the location of a repository, or returns `undefined`. It accepts no credentials in a URL, because error messages quote the
 * location, and none of restic's backends that run other programs.
 */
export function parseBackupLocation(text: string): BackupLocation | undefined {
  if (S3.test(text)) return { kind: 's3', text };
  if (REST.test(text)) return { kind: 'rest', text };
  if (DIRECTORY.test(text)) return { kind: 'directory', text };
  const [, user, host, port = SSH_PORT] = SFTP_URL.exec(text) ?? SFTP.exec(text) ?? [];
  if (user === undefined || host === undefined) return undefined;
  return { kind: 'sftp', text, user, host: host.replaceAll(/[[\]]/g, ''), port: Number(port) };
}

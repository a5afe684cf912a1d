/**
 * Tells damage from an outage in what restic prints. Its exit status and its last line are the same for both, and a
 * repair during an outage would delete intact backups. So only evidence about a file counts as damage.
 */

/** The storage has responded that a file is missing, or has returned wrong bytes. */
const EVIDENCE = new RegExp(
  [
    'ciphertext verification failed',
    'nonce is invalid',
    'invalid hash',
    '(invalid|wrong) data returned',
    '(ID|size) does not match',
    'unexpected (pack id|file size)',
    'not found in (index|repository)',
    'no such file',
    '(?<=(pack \\w+:|key|file|>) )does not exist',
    'plaintext verification failed',
    'decompressing blob',
  ].join('|'),
  'i',
);

/** A repository that is not mounted lacks its config file, which says nothing about its data. */
const ABOUT_DATA = /<(data|index|snapshot)\/|\b(pack|index|blob|tree|snapshot)\b|cannot dump file/i;

/** Matches a line about a download that has failed, for whatever reason. */
const FAILED_DOWNLOAD = /^Load\(<(data|index|snapshot)\/|failed to download|download error|circuit breaker open/i;

/** Captures the start of the ID in `<data/0123abcd>` or `pack 0123abcd`. restic shortens IDs in different ways. */
const FILE_ID = /(?:<\w+\/|pack |index )([0-9a-f]{8})/i;

export interface ReadErrors {
  /** The first phrase that proves damage. */
  readonly evidence: string | undefined;
  /** The first line about a file that could not be downloaded, and that is not known to be missing or damaged. */
  readonly failedDownload: string | undefined;
}

export function classifyReadErrors(stderr: string): ReadErrors {
  // The text after the last line break is incomplete.
  const lines = stderr
    .split('\n')
    .slice(0, -1)
    .map((line) => line.trim());
  const fileOf = (line: string) => FILE_ID.exec(line)?.[1];
  const evidence = lines.filter((line) => ABOUT_DATA.test(line) && EVIDENCE.test(line));
  // The download of a truncated file fails too, and another line reports its size.
  const damagedFiles = new Set(evidence.flatMap((line) => fileOf(line) ?? []));
  const failedDownload = lines.find(
    (line) => FAILED_DOWNLOAD.test(line) && !EVIDENCE.test(line) && !damagedFiles.has(fileOf(line) ?? ''),
  );
  return { evidence: EVIDENCE.exec(evidence[0] ?? '')?.[0], failedDownload };
}

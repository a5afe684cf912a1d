/** The result of one diagnostic check. `fix` is a command or instruction for the operator, if action is needed. */
export interface Finding {
  readonly name: string;
  readonly state: 'ok' | 'note' | 'missing';
  readonly detail: string;
  readonly fix?: string;
  /** Set if a program or the kernel is too old. The installation and the status repeat these findings. */
  readonly isOutdated?: true;
  /** Set for a program that works, but has a known defect. The installation names it. */
  readonly hasDefect?: true;
}

const stateLabels = { ok: 'ok', note: 'note', missing: 'MISSING' } as const;

/** Formats findings for a terminal. Failed checks come last, each followed by its fix. */
export function formatFindings(findings: readonly Finding[]): string {
  const order = ['ok', 'note', 'missing'];
  const width = Math.max(...findings.map((finding) => finding.name.length));
  return findings
    .toSorted((a, b) => order.indexOf(a.state) - order.indexOf(b.state))
    .map((finding) => {
      const line = `${stateLabels[finding.state].padEnd(8)}${finding.name.padEnd(width + 2)}${finding.detail}`;
      return finding.fix === undefined ? line : `${line}\n${' '.repeat(8)}fix: ${finding.fix}`;
    })
    .join('\n');
}

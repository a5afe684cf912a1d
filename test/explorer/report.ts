/** Prints a failed episode as the user would have typed it. */
import type { Result } from './episode.ts';

const indent = (text: string) => text.trimEnd().replaceAll(/^(?=.)/gm, '    ');

/** @param isComplete Shows the output of all commands, and not only that of the last turn. */
export function formatEpisode({ transcript, lastTurnAt, violation }: Result, isComplete: boolean): string {
  const lines = transcript.flatMap(({ typed, output }, at) =>
    output && (isComplete || at >= lastTurnAt) ? [typed, indent(output)] : [typed],
  );
  return [...lines, ...(violation ? [`FAILED ${violation.rule}: ${violation.detail}`] : [])].join('\n');
}

/** Returns a text that is equal for the violations that probably have one cause. */
export function kindOf({ violation }: Result): string {
  return `${violation?.rule}: ${violation?.detail.split('\n')[0]?.replaceAll(/\(.*\)|\d+/g, 'N')}`;
}

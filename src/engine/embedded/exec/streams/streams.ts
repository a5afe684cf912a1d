import type { ChildProcess } from '../../../../os/index.ts';
import type { OutputFrame } from '../../../interface/exec.ts';

export type CommandLine = [file: string, args: readonly string[]];

export interface StreamOptions {
  /** The private directory of this exec. */
  readonly directory: string;
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  /** Runs the runtime in its own session, so that signals to the daemon's process group do not reach it. */
  readonly outlivesDaemon?: boolean;
  /** The terminal's height and width. */
  readonly size?: readonly [number, number];
  /** Returns the command line of the runtime, with further options before and after the word `exec`. */
  readonly command: (globalOptions: readonly string[], execOptions: readonly string[]) => CommandLine;
}

/** What the session has found out about the process. */
export interface ExecProgress {
  /** Rejects if the process cannot start. */
  readonly started: Promise<{ readonly pid: number }>;
  /** Aborts when the runtime has exited. */
  readonly runtimeExit: AbortSignal;
  /** Reports an exit of the process after which the runtime keeps running. */
  readonly onExit: (exitCode: number) => void;
}

/** A running runtime, and the connection to the standard streams of its exec process. */
export interface ExecStreams {
  readonly runtime: ChildProcess;
  /** Returns the output of the process. Call this once, directly after the creation. */
  follow(progress: ExecProgress): AsyncIterable<OutputFrame>;
  write(bytes: Uint8Array, runtimeExit: AbortSignal): Promise<void>;
  /** Does nothing for a terminal, which has no EOF. */
  endInput(): void;
  /** Does nothing without a terminal. */
  resize(rows: number, columns: number): void;
  /** Discards unread output. */
  close(): void;
}

import { chunksOf, linesOf, messageOf, request, sleep, whileVisible } from './api.ts';

export interface LogLine {
  /** RFC 3339 with nine fractional digits, so the text sorts by time. */
  readonly time: string;
  readonly taskId: string;
  readonly text: string;
}

const TAIL_LINES = 200;
const POLL_MS = 2_000;
/** A later request starts this long before the newest line, because the clocks of nodes differ. */
const OVERLAP_SECONDS = 5;
const HEADER_BYTES = 8;
const LINE = /^(\d\S+) \S*?swarm\.task\.id=(\w+)\S* (.*)$/s;
// biome-ignore lint/suspicious/noControlCharactersInRegex: terminal escape sequences start with this character
const ESCAPES = /\u001b\[[0-9;?]*[a-zA-Z]/g;

interface LogReader {
  /** If false, the log is polled, which does not occupy a connection. */
  readonly follow: boolean;
  readonly signal: AbortSignal;
  readonly onLine: (line: LogLine) => void;
  /** Called with the reason why lines may be missing, and with `undefined` once the log is readable again. */
  readonly onProblem: (message: string | undefined) => void;
}

/** Reads the log of `/services/ID` or `/tasks/ID` until the signal is aborted, and resumes after a disconnection. */
export async function readLog(source: string, { follow, signal, onLine, onProblem }: LogReader): Promise<void> {
  const newest = new Map<string, string>();
  while (!signal.aborted) {
    const seen = new Map(newest);
    const last = [...seen.values()].sort().at(-1);
    const range = last ? `since=${Math.floor(Date.parse(last) / 1_000) - OVERLAP_SECONDS}` : `tail=${TAIL_LINES}`;
    await whileVisible(signal, async (visible) => {
      const path = `${source}/logs?stdout=1&stderr=1&timestamps=1&details=1&follow=${follow}&${range}`;
      const response = await request(path, { signal: visible });
      onProblem(undefined);
      const isFramed = response.headers.get('content-type')?.includes('multiplexed');
      for await (const records of isFramed ? framesOf(response) : linesOf(response))
        for (const record of records) {
          const [, time, taskId = '', text = ''] = LINE.exec(record) ?? [];
          if (time === undefined) onProblem(record);
          else if (time > (seen.get(taskId) ?? '')) {
            newest.set(taskId, time);
            onLine({ time, taskId, text: text.replace(ESCAPES, '').trimEnd() });
          }
        }
    }).catch((error: unknown) => onProblem(`The log was interrupted (${messageOf(error)}). Reconnecting…`));
    await sleep(POLL_MS);
  }
}

/** Yields the text of the complete frames in each chunk of Docker's multiplexed stream. */
async function* framesOf(response: Response): AsyncGenerator<string[]> {
  const decoder = new TextDecoder();
  let rest = new Uint8Array();
  for await (const chunk of chunksOf(response)) {
    const joined = new Uint8Array(rest.length + chunk.length);
    joined.set(rest);
    joined.set(chunk, rest.length);
    const frames: string[] = [];
    for (rest = joined; rest.length >= HEADER_BYTES; ) {
      const end = HEADER_BYTES + new DataView(rest.buffer, rest.byteOffset).getUint32(4);
      if (end > rest.length) break;
      frames.push(decoder.decode(rest.subarray(HEADER_BYTES, end)));
      rest = rest.subarray(end);
    }
    yield frames;
  }
}

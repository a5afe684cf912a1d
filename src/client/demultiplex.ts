import { FrameParser, frameStreams } from '../base/index.ts';
import { clientError } from './errors.ts';

/**
 * Splits the output of a container process by stream. With a terminal, all of it is standard output.
 *
 * @throws {RucheError} `daemon-stream-failed` if a frame reports a daemon error, and `output-incomplete` if the output
 * ends within a frame.
 */
export async function* demultiplex(
  source: AsyncIterable<Uint8Array>,
  hasTerminal: boolean,
): AsyncGenerator<{ readonly stream: 'stdout' | 'stderr'; readonly bytes: Uint8Array }> {
  const parser = new FrameParser();
  for await (const chunk of source) {
    if (hasTerminal) {
      yield { stream: 'stdout', bytes: chunk };
      continue;
    }
    for (const { stream, payload } of parser.push(chunk)) {
      if (stream === frameStreams.systemError)
        throw clientError('daemon-stream-failed', { text: new TextDecoder().decode(payload) });
      yield { stream: stream === frameStreams.stderr ? 'stderr' : 'stdout', bytes: payload };
    }
  }
  if (!parser.isAtBoundary) throw clientError('output-incomplete');
}

import { messageOf, Refusal } from '../base/index.ts';
import {
  expandTemplate,
  type Payload,
  type PayloadFile,
  type PayloadKind,
  type TemplateContext,
} from '../model/index.ts';
import type { TaskFile } from './ports.ts';

/** What the files of one container are made of. */
export interface FilesPlan {
  readonly files: readonly PayloadFile[];
  readonly context: TemplateContext;
  /** As `NAME=value`. */
  readonly environment: readonly string[];
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * The files with what they hold, templates expanded (behaviour reference 8.5). A template reads the task's own secrets and configs, by
 * their targets, and no others. Throws what `payloadFor` throws, and `payload-not-expanded`.
 */
export function fileContents(plan: FilesPlan, payloadFor: (file: PayloadFile) => Payload): readonly TaskFile[] {
  const { files, context, environment } = plan;
  const held = files.map((file) => ({ file, payload: payloadFor(file) }));
  const reader = (kind: PayloadKind) => (target: string) => {
    const found = held.find(({ file }) => file.kind === kind && file.target === target);
    if (found === undefined) throw new Error(`${kind} target ${target} not found`);
    return utf8.decode(bytesOf(found.payload));
  };
  const env = (name: string) => environment.findLast((one) => one.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
  const functions = { secret: reader('secret'), config: reader('config'), env };
  return held.map(({ file: { kind, name, uid, gid, mode }, payload }) => {
    const bytes = bytesOf(payload);
    if (!payload.IsTemplate) return { bytes, uid, gid, mode };
    try {
      return { bytes: Buffer.from(expandTemplate(utf8.decode(bytes), context, functions)), uid, gid, mode };
    } catch (cause) {
      throw new Refusal('payload-not-expanded', { kind, name, reason: reasonFor(kind, messageOf(cause)) });
    }
  });
}

function bytesOf({ Data }: Payload): Uint8Array {
  return Buffer.from(Data, 'base64');
}

/** Errors of templates quote them, and end up in statuses and logs: of a secret they tell the line alone. */
function reasonFor(kind: PayloadKind, message: string): string {
  if (kind === 'config') return message.replace(/^rpc error: .*? desc = /, '');
  const [, line] = /template: expansion:(\d+)/.exec(message) ?? [];
  return line === undefined ? 'it is no UTF-8, or grows too large' : `its line ${line} is wrong`;
}

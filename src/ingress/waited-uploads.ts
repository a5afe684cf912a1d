// HAProxy reads only about 40 KiB of a waiting request. If the client leaves, the rest of its upload stays in the kernels' buffers,
// and the end of the connection comes only after it. An upload that has waited therefore passes through a backend that holds
// back its last byte for a moment. If the connection ends in that time, HAProxy aborts the request, and the task never gets a
// complete one. See docs/design/ingress.md#releases-without-failed-requests.
import { PRIVATE_SOCKET } from './compression.ts';
import { IS_GRPC } from './protocols.ts';
import { uploadBackendLines } from './uploads.ts';

export const WAITED_UPLOAD_BACKEND = 'waited-upload';

/** The end of a connection is sent together with the last data, so this only has to cover the steps inside the proxy. */
const HOLD_MS = 100;

/** A filter cannot cancel its timer, and one that has expired would wake its stream in a loop. This is about the longest delay. */
const NEVER_MS = 20 * 86_400_000;

/**
 * Forwards the newest byte of a request only when no more data has followed it for `HOLD_MS`. It cannot wait for the end of
 * the message instead, because a stream may need a response first. Once the task responds, nothing is held back anymore.
 */
export const LUA_LAST_BYTE_FILTER = `
local LastByte = { id = 'last_byte', flags = filter.FLT_CFG_FL_HTX }
LastByte.__index = LastByte

function LastByte:new() return setmetatable({}, LastByte) end

function LastByte:http_headers(txn, message)
  if not message:is_resp() then filter.register_data_filter(self, message.channel) end
end

function LastByte:http_payload(txn, request)
  local now, bytes = txn.f:date(0, 'ms'), request:input()
  if bytes > 1 or not self.due then self.due = now + ${HOLD_MS} end
  if bytes > 0 and now < self.due and not txn:get_var('txn.has_responded') then
    filter.wake_time(self.due - now)
    return bytes - 1
  end
  self.due = nil
  filter.wake_time(${NEVER_MS})
  return bytes
end

core.register_filter('last_byte', LastByte, function(last_byte) return last_byte end)
`;

export const waitedUploadBackendLines = [
  'option abortonclose',
  'filter lua.last_byte',
  ...uploadBackendLines,
  `server grpc ${PRIVATE_SOCKET} proto h2 weight 0`,
  `use-server grpc if ${IS_GRPC}`,
];

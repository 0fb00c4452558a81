/** The answer of a name server that knows these IPv4 addresses, behind an alias. */
export function answerQuery(query: Buffer, zone: Readonly<Record<string, readonly string[]>>): Buffer {
  const labels = [];
  for (let at = 12; query.readUInt8(at) > 0; at += query.readUInt8(at) + 1)
    labels.push(query.toString('latin1', at + 1, at + 1 + query.readUInt8(at)));
  const all = zone[labels.join('.')];
  const addresses = query.readUInt16BE(query.length - 4) === 1 ? (all ?? []) : [];
  const record = (type: number, data: readonly number[]) =>
    Buffer.from([0xc0, 12, 0, type, 0, 1, 0, 0, 0, 60, 0, data.length, ...data]);
  const records = [
    record(5, [1, 97, 0xc0, 12]),
    ...addresses.map((address) => record(1, address.split('.').map(Number))),
  ];
  const answer = Buffer.concat([query, ...records]);
  answer.writeUInt16BE(all === undefined ? 0x8183 : 0x8180, 2);
  answer.writeUInt16BE(records.length, 6);
  return answer;
}

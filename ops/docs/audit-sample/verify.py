#!/usr/bin/env python3
"""Verifies an Arctic audit bundle, export or report by the rules of audit-format.md. It shares no code with Arctic.

usage: verify.py FILE KEY    KEY is the public key of the collector or exporter, in base64
"""
import base64, csv, hashlib, io, json, re, sys, tarfile
from datetime import datetime, timezone

sha256 = lambda data: hashlib.sha256(data).digest()
b64 = lambda text: base64.b64decode(text, validate=True)


def require(condition, fault):
    if not condition:
        raise ValueError(fault)


# Ed25519 (RFC 8032, section 6), because Python's standard library has none.
P, Q = 2**255 - 19, 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P
number = lambda data: int.from_bytes(data, 'little')


def add(p, q):
    a, b = (p[1] - p[0]) * (q[1] - q[0]) % P, (p[1] + p[0]) * (q[1] + q[0]) % P
    c, d = 2 * p[3] * q[3] * D % P, 2 * p[2] * q[2] % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % P, g * h % P, f * g % P, e * h % P


def times(n, point):
    total = (0, 1, 1, 0)
    for bit in bin(n)[2:]:
        total = add(total, total)
        total = add(total, point) if bit == '1' else total
    return total


def point_of(data):
    sign, y = divmod(number(data), 2**255)
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    x = x if x * x % P == square else x * pow(2, (P - 1) // 4, P) % P
    require(y < P and x * x % P == square, 'a key or signature is not on the curve')
    x = x if x % 2 == sign else P - x
    return x, y, 1, x * y % P


BASE = point_of((4 * pow(5, -1, P) % P).to_bytes(32, 'little'))


def check_signature(key, message, signature, what):
    r, s = signature[:32], number(signature[32:])
    k = number(hashlib.sha512(r + b64(key) + message).digest()) % Q
    left, right = times(s, BASE), add(point_of(r), times(k, point_of(b64(key))))
    same = all((left[i] * right[2] - right[i] * left[2]) % P == 0 for i in (0, 1))
    require(len(signature) == 64 and s < Q and same, f'the signature of {what} is wrong')


def merkle_root(hashes):
    if len(hashes) == 1:
        return sha256(b'\0' + bytes.fromhex(hashes[0]))
    half = 1 << (len(hashes) - 1).bit_length() - 1
    return sha256(b'\1' + merkle_root(hashes[:half]) + merkle_root(hashes[half:]))


def witness_of(note, header, chains):
    """The id of the witness, or None if the checkpoint is of another history."""
    text, signatures = note.split('\n\n')
    (_, _, own), (_, name, other) = (line.split(' ') for line in signatures.splitlines())
    exporter, witness, lines = header['exporter'], name.split('/')[1], text.split('\n')
    text, other = (text + '\n').encode(), b64(other)
    require(lines[0] == f'arctic/{exporter}/local', 'a checkpoint is of another host')
    check_signature(header['keys'][exporter], text, b64(own)[4:], 'a checkpoint')
    cosigned = b'cosignature/v1\ntime %d\n' % int.from_bytes(other[4:12], 'big') + text
    check_signature(header['keys'][witness], cosigned, other[12:], 'a witness')
    heads = [('local', *lines[1:3])] + [line.split(' ') for line in lines[6:]]
    fits = lambda stream, size, root: merkle_root(chains[exporter, stream]['hashes'][:int(size)]) == b64(root)
    return witness if all(fits(*head) for head in heads) else None


def verify_export(data):
    """Gives the header, the events and the witnesses. The header gets the losses that the events or the trailer state."""
    require(data.endswith(b'\n'), 'the last line is cut')
    link, chains, events, others = '0' * 64, {}, [], []
    for count, raw in enumerate(data[:-1].split(b'\n'), 1):
        core, line = raw[:-75], json.loads(raw)
        before, link = link, sha256(link.encode() + core).hex()
        require(raw[-75:] == b',"link":"%s"}' % link.encode() and line['line'] == count, f'line {count} does not follow')
        kind, body = line['kind'], line.get('event', line)
        if kind in ('header', 'trailer', 'seal'):
            others.append(line)
            continue
        require(len(others) == 1, f'line {count} is outside the export')
        first = body.get('seq', body.get('first_seq'))
        chain = chains.setdefault((body['origin'], body['stream']), {'seq': first - 1, 'hashes': [], 'proven': True})
        if kind == 'signature':
            require((line['seq'], line['hash']) == (chain['seq'], chain['hashes'][-1]), f'line {count} signs another event')
            message = b'arctic/event-transaction/v1\0' + bytes.fromhex(line['hash'])
            check_signature(others[0]['keys'][line['origin']], message, b64(line['signature']), f'line {count}')
            chain['proven'] = True
            continue
        require(first == chain['seq'] + 1, f'events are missing before line {count}')
        if kind == 'left_out':
            require(chain['proven'], f'a signature is missing before line {count}')
        else:
            require(sha256(core[core.index(b',"event":{"actor":') + 9:]).hex() == line['hash'], f'line {count} has another hash')
            previous = chain['hashes'][-1:] or ['0' * 64 if first == 1 else body['prev_hash']]
            require([body['prev_hash']] == previous, f'line {count} does not continue its chain')
            chain['proven'] = False
            events.append(body)
        added = line.get('hashes') or [line['hash']]
        chain['hashes'] += added
        chain['seq'] += len(added)
    require([line['kind'] for line in others] == ['header', 'trailer', 'seal'], 'the export is not sealed')
    header, trailer, seal = others
    require(header['format'] == 'arctic-audit/1' and all(chain['proven'] for chain in chains.values()), 'events are not signed')
    ends = {(one['origin'], one['stream']): (one['last_seq'], one['last_hash']) for one in trailer['chains']}
    require(ends == {key: (one['seq'], one['hashes'][-1]) for key, one in chains.items()}, 'the trailer lists other chains')
    message = b'arctic/audit-export/v1\0' + bytes.fromhex(before)
    check_signature(header['keys'][header['exporter']], message, b64(seal['signature']), 'the export')
    recorded = [event['data'] for event in events if (event['type'], event['stream']) == ('log.lost', 'local')]
    header['losses'] = {loss['until']: loss for loss in trailer.get('extent', {}).get('losses', []) + recorded}.values()
    return header, events, {witness_of(note, header, chains) for note in header.get('cosigned', [])} - {None}


def check_losses(name, losses, period):
    """A loss without a recorded restore fails the period that it touches. A position counts as an open end."""
    since, until = (bound if bound and not bound.isdigit() else None for bound in (period['since'], period['until']))
    for loss in losses:
        print(f'{name}: LOST {loss["count"]} or more events between {loss["from"] or "its start"} and {loss["until"]}')
        is_outside = (since and loss['until'] < since) or (until and loss['from'] and loss['from'] > until)
        require(loss['restored'] or is_outside, f'the history of {name} is not whole')


def verify_copy(data, peer_id, keys):
    """Gives the time up to which each version of the record reaches, oldest first."""
    raws = data.splitlines(keepends=True)
    header, seal = json.loads(raws[0]), json.loads(raws[-1])
    require((header['format'], header['peer_id']) == ('arctic-copy/1', peer_id), 'a copy is of another host')
    message = b'arctic/record-copy/v1\0' + sha256(b''.join(raws[:-1]))
    check_signature(keys[header['holder']], message, b64(seal['signature']), 'a copy')
    ends, versions, page = [([0, 0, '0' * 64], 0, '0' * 64)], [], []
    for raw in raws[1:-1]:
        held = json.loads(raw)
        if held['kind'] != 'held':
            page.append(raw)
            continue
        check_signature(keys[peer_id], b'arctic/record-page/v1\0' + sha256(b''.join(page)), b64(held['signature']), 'a page')
        (mark, seq, last), head = ends[held['parent']], json.loads(page[0])
        require((head['peer_id'], head['after']) == (peer_id, mark), 'a page does not continue its parent')
        for text in page[1:]:
            line = json.loads(text)
            if line['kind'] == 'event':
                require((line['event']['seq'], line['event']['prev_hash']) == (seq + 1, last), 'a page skips an event')
                seq, last = seq + 1, sha256(text[text.index(b',"event":') + 9:-2]).hex()
            mark = [mark[0] + line.get('count', 1), line['recorded_ms'], line.get('hash', last)]
        until = datetime.fromtimestamp(held['until_ms'] // 1000, timezone.utc).isoformat()
        versions = (versions[:-1] if held['parent'] == len(ends) - 1 else versions) + [until]
        ends.append((mark, seq, last))
        page = []
    require(not page, 'a page is not signed')
    return versions


def check_totals(files):
    """The table of the report is the sum of periods.csv. Only Arctic derives those periods from the records."""
    rows = list(csv.DictReader(io.StringIO(files['periods.csv'].decode('utf-8-sig'), newline='')))
    for service in json.loads(files['report.json'])['services']:
        for traffic in service.keys() & {'encrypted', 'rejected', 'failed', 'plaintext', 'unknown', 'counted', 'possible'}:
            own = [row for row in rows if (row['Service id'], row['Traffic']) == (service['id'], traffic)]
            total = sum(round(float(row['Seconds']) * 1000) for row in own)
            require(total == service[traffic]['ms'], f'the totals of {service["name"]} differ from periods.csv')


def verify_bundle(data, key):
    files = {}
    with tarfile.open(fileobj=io.BytesIO(data), ignore_zeros=True) as archive:
        for entry in archive:
            root, _, name = entry.name.partition('/')
            require(entry.isfile() and root == 'arctic-audit' and name not in files, f'{entry.name} was added')
            files[name] = archive.extractfile(entry).read()
    seal, sums = json.loads(files.pop('seal.json')), files.pop('SHA256SUMS')
    fields = ''.join(seal[name] + '\n' for name in ('peer_id', 'sha256', 'sealed_at', 'requested_by'))
    check_signature(key, b'arctic/audit-bundle/v1\0' + fields.encode(), b64(seal['signature']), 'the bundle')
    require(seal['sha256'] == sha256(sums).hex(), 'SHA256SUMS is not the sealed list')
    listed = {line[66:]: line[:64] for line in sums.decode().splitlines()}
    require(listed == {name: sha256(content).hex() for name, content in files.items()}, 'the files differ from SHA256SUMS')
    index = json.loads(files['bundle.json'])
    members = {member['peer_id']: member for member in index['members']}
    copies = {copy['peer_id']: copy['file'] for copy in index.get('copies', [])}
    named = {member['file'] for member in members.values()} - {None} | set(copies.values())
    second = {'report.html', 'report.json', 'periods.csv'}
    third = second | {'availability.csv'}
    added = {'arctic-bundle/1': set(), 'arctic-bundle/2': second, 'arctic-bundle/3': third, 'arctic-bundle/4': third}[index['format']]
    require(set(files) == named | added | {'bundle.json', 'report.csv', 'routes.csv'}, 'the files differ from bundle.json')
    if added:
        check_totals(files)
    histories = {id: verify_export(files[member['file']]) for id, member in members.items() if member['file']}
    own, events, _ = histories[index['collector']]
    require(seal['peer_id'] == index['collector'] and own['keys'][index['collector']] == key, 'the collector has another key')
    about = lambda *types: {event['entity'] for event in events if event['type'] in types}
    require(about('peer.registered') - about('peer.left', 'peer.removed') <= set(members), 'a member is not listed')
    for id, (header, _, _) in histories.items():
        require(header['exporter'] == id and header['keys'][id] == own['keys'][id], f'{members[id]["file"]} is of another host')
        require(not any(header['filter'][name] for name in ('since', 'until', 'types', 'actor')), 'a history is filtered')
    names = {event['entity']: event['data']['name'] for event in events if event['type'] == 'peer.registered'}
    for id, name in {**names, **{id: member['name'] for id, member in members.items()}}.items():
        header, events, witnesses = histories.get(id, (None, None, None))
        absence = 'MISSING' if id in members else 'FORMER MEMBER'
        print(f'{name}:', absence if events is None else f'{len(events)} events, {len(witnesses)} witnesses')
        for until in verify_copy(files[copies[id]], id, own['keys']) if id in copies else []:
            print(f'{name}: a copy up to {until}')
        check_losses(name, header['losses'] if header else [], index)


def verify_report(text, key):
    """Checks the summary and the rows that it covers. The other rows need an export."""
    rows = list(csv.reader(io.StringIO(text, newline='')))[1:]
    parts = [row for row in rows if row[7] == 'report.summary']
    summary, last = ''.join(row[6][1:-1] for row in parts), parts[-1]
    check_signature(key, b'arctic/audit-report/v1\0' + summary.encode(), b64(last[9][len('seal '):]), 'the report')
    covered = [row for row in rows if row not in parts and (row[9] == '' or ' -- ' in row[4])]
    covered.append([last[0], '', '', last[3], last[4], '', '', '', '', ''])
    digests = sorted(sha256(json.dumps(row, separators=(',', ':'), ensure_ascii=False).encode()).hex() for row in covered)
    require(sha256(''.join(digests).encode()).hex() == json.loads(summary)['annotations'], 'an annotation was altered')
    stated = json.loads(summary)
    check_losses(stated['exporter'], stated.get('losses', []), stated['filter'])


def verify(data, key):
    if data.startswith(b'\x1f\x8b'):
        return verify_bundle(data, key)
    if re.match(rb'(\xef\xbb\xbf)?"Time"', data):
        return verify_report(data.decode('utf-8-sig'), key)
    header, _, _ = verify_export(data)
    require(header['keys'][header['exporter']] == key, 'the exporter has another key')
    check_losses(header['exporter'], header['losses'], header['filter'])


if __name__ == '__main__':
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        with open(sys.argv[1], 'rb') as file:
            verify(file.read(), sys.argv[2])
    except Exception as error:
        sys.exit(f'{sys.argv[1]} does not verify: {error!r}')
    print(f'{sys.argv[1]} verifies.')

/** The room for a map, which lays itself out in pixels. */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Box, Size } from './layout.ts';

export const styleOf = ({ x, y, width, height }: Box) => ({
  left: `${x - width / 2}px`,
  top: `${y - height / 2}px`,
  width: `${width}px`,
  height: `${height}px`,
});

interface Props {
  /** On a narrow screen. */
  readonly height: number;
  readonly children: (room: Size) => ComponentChildren;
}

export function Canvas({ height, children }: Props) {
  const canvas = useRef<HTMLDivElement>(null);
  const [room, setRoom] = useState<Size>();
  useLayoutEffect(() => {
    const element = canvas.current;
    if (!element) return undefined;
    const measure = () => setRoom({ width: element.clientWidth, height: element.clientHeight - 1 });
    const observer = new ResizeObserver(measure);
    measure();
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return (
    <div class="canvas" style={{ '--height': `${height}px` }} ref={canvas}>
      {room && children(room)}
    </div>
  );
}

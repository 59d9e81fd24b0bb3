//! The packet path of the routing endpoint. `session/routing/` has the logins, the failovers and all other rare cases.

pub mod commands;
pub mod link;
pub mod relay;
pub mod session;
pub mod state;

#[cfg(test)]
mod tests {
    use super::link::{HEADER_BYTES, Report, Request};
    use super::{commands, state};
    use crate::transaction::Isolation;

    /// Calls `visit` with each prefix of `data`, and with each of its variants in one byte.
    fn mutate(data: &[u8], mut visit: impl FnMut(&[u8])) {
        for at in 0..data.len() {
            visit(&data[..at]);
            (0..=u8::MAX).for_each(|byte| visit(&[&data[..at], &[byte], &data[at + 1..]].concat()));
        }
    }

    #[test]
    fn damaged_frames_and_texts_cause_no_panic() {
        let (counters, payload) = ((-1, 3, u64::MAX.into()), b"\x03-- a\n/* b */ SELECT f (1); # c");
        let changes = vec![(&b"statement:1"[..], Some(&b"\x92\xa8SELECT 1\xc0"[..])), (b"prepared:a", None)];
        let request = Request { options: 1, lsn: 9, counters, changes, read_only_isolation: Some(b"x"), payload };
        let (mut frame, mut done) = (Vec::new(), Vec::new());
        request.write(&mut frame).unwrap();
        assert_eq!(Request::read(&frame[HEADER_BYTES..]).as_ref(), Ok(&request));
        mutate(&frame[HEADER_BYTES..], |body| {
            let Ok(Request { payload, .. }) = Request::read(body) else { return };
            let state = state::SharedState::default();
            let text = state.get_text(payload);
            state.may_be_read(payload, None, None);
            commands::may_commit(payload, text, true, false);
            commands::is_worth_reader(text);
            commands::ends_lost_transaction(text);
        });
        let isolation = Some(Isolation::ReadCommitted);
        Report { flags: 4, isolation, lsn: 9, counters, changes: request.changes }.write(&mut done).unwrap();
        mutate(&done[HEADER_BYTES..], |body| {
            let (Ok(report), mut state) = (Report::read(body), state::SharedState::default()) else { return };
            state::StateCopy::default().record(&mut state, &report);
            state.may_be_read(b"\x17\x01\0\0\0", None, None);
            state::StateCopy::default().write_request(&state, (payload, 0, None), &mut Vec::new()).unwrap();
        });
    }
}

//! Logins.

use crate::chap::Challenge;
use crate::login::{Handshake, Refusal, Step};
use crate::pdu::{Header, Pdu, opcode};
use crate::records::{Credentials, Login};
use crate::text;

const FIRST: &str = "InitiatorName=iqn.A TargetName=iqn.B AuthMethod=None,CHAP";

fn pdu(flags: u8, pairs: &str) -> Pdu {
    let header = Header::new(0x40 | opcode::LOGIN, flags, 1).with_bytes(8, &[0x80, 0, 0, 0, 0, 9]);
    Pdu { header, data: pairs.replace(' ', "\0").into(), is_damaged: false }
}

/// The flags and the text of the reply. Every proof holds.
fn exchange(handshake: &mut Handshake, flags: u8, pairs: &str) -> Result<(u8, String), Refusal> {
    if let Step::Verify(_) = handshake.request(&pdu(flags, pairs))? {
        handshake.authenticated(&Login::new(Credentials::new("user", "a long secret").unwrap()))?;
    }
    let (header, text) = handshake.reply(5);
    Ok((header.flags(), String::from_utf8(text.into()).unwrap().replace('\0', " ")))
}

fn fresh() -> Handshake {
    Handshake::new(Challenge::new(|| 7))
}

fn challenged() -> Handshake {
    let mut handshake = fresh();
    assert_eq!(
        exchange(&mut handshake, 0x83, FIRST),
        Ok((0, "TargetPortalGroupTag=1 AuthMethod=CHAP ".into()))
    );
    assert_eq!(exchange(&mut handshake, 0x83, "CHAP_A=7,5").unwrap().0, 0, "it stays in the security stage");
    handshake
}

#[test]
fn offers_are_answered_within_our_limits() {
    let mut handshake = challenged();
    assert_eq!(exchange(&mut handshake, 0x81, "CHAP_N=user CHAP_R=0x00"), Ok((0x81, String::new())));
    assert_eq!(exchange(&mut handshake, 0x44, "HeaderDigest=MD5,CRC32C DataDig"), Ok((0x04, String::new())));

    let offers = "est=MD5 InitialR2T=No MaxBurstLength=16776192 FirstBurstLength=0x1000 MaxConnections=8 \
                  ErrorRecoveryLevel=2 MaxRecvDataSegmentLength=1 X-a=b";
    let answers = "HeaderDigest=CRC32C DataDigest=Reject InitialR2T=Yes MaxBurstLength=4194304 \
                   FirstBurstLength=4096 MaxConnections=1 ErrorRecoveryLevel=0 MaxRecvDataSegmentLength=Reject \
                   X-a=NotUnderstood MaxRecvDataSegmentLength=262144 ";
    assert_eq!(exchange(&mut handshake, 0x87, offers), Ok((0x87, answers.into())));

    let agreed = handshake.agreement().unwrap().parameters;
    assert!(agreed.digests.header && !agreed.digests.data && agreed.max_segment == 8192);
    assert_eq!(handshake.identity().unwrap().port(), "iqn.a,i,0x800000000009");
}

#[test]
fn no_request_gets_past_chap() {
    let own_challenge = text::hex(&Challenge::new(|| 7).bytes);
    for (flags, pairs) in [
        (0x87, String::new()),
        (0x83, String::new()),
        (0x83, "AuthMethod=None".into()),
        (0x83, "CHAP_N=user".into()),
        (0x83, "CHAP_N=user CHAP_R=0x00 CHAP_I=1".into()),
        (0x83, format!("CHAP_N=user CHAP_R=0x00 CHAP_I=7 CHAP_C={own_challenge}")),
    ] {
        let mut handshake = challenged();
        assert!(matches!(handshake.request(&pdu(flags, &pairs)), Err(Refusal::Authentication(_))), "{pairs}");
        assert!(handshake.agreement().is_none());
    }

    let mut handshake = challenged();
    assert!(matches!(handshake.request(&pdu(0x83, "CHAP_N=user CHAP_R=0x00")), Ok(Step::Verify(_))));
    assert!(handshake.agreement().is_none(), "the proof is not checked yet");
}

#[test]
fn a_bad_first_request_is_refused_with_its_cause() {
    let refusal = |pdu: Pdu| fresh().request(&pdu).unwrap_err();
    let changed =
        |at, byte| Pdu { header: pdu(0x81, FIRST).header.with_bytes(at, &[byte]), ..pdu(0x81, FIRST) };
    assert_eq!(refusal(pdu(0x81, "TargetName=iqn.b")), Refusal::Missing("InitiatorName"));
    assert_eq!(refusal(pdu(0x81, "InitiatorName=iqn.a")), Refusal::Missing("TargetName"));
    assert_eq!(refusal(pdu(0x81, "InitiatorName=iqn.a SessionType=Boot")), Refusal::SessionType);
    assert_eq!((refusal(changed(3, 1)), refusal(changed(15, 1))), (Refusal::Version, Refusal::NoSession));

    for bad in [changed(0, opcode::COMMAND), changed(1, 0x82), changed(1, 0xc1)] {
        assert!(matches!(refusal(bad), Refusal::Protocol(_)));
    }
}

#[test]
fn a_login_cannot_go_on_for_ever() {
    for (text, most) in [(String::new(), 32), ("a".repeat(4096), 2)] {
        let mut handshake = fresh();
        assert_eq!((0..99).take_while(|_| exchange(&mut handshake, 0x40, &text).is_ok()).count(), most);
    }
}
